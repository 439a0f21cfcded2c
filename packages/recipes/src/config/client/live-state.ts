import { CoterieError } from '@coterie/errors';
import { within } from '../../kernel/waiting.js';
import type { Context } from '../context.js';
import { select, type ConfigTarget } from '../gray/rules.js';
import { acceptedRelease, type ConfigItems, type Release } from '../release.js';
import { damaged, type GrayRecord, type Head, type ReleaseRef, type StoredRelease } from '../storage/records.js';
import { noteRefusal } from './refusal.js';

/** Which release an instance gets, and why. */
export interface Assignment<C = ConfigItems> {
  /** Undefined until the first release. */
  readonly release: Release<C> | undefined;
  /** The name of the gray that selected the instance. */
  readonly gray: string | undefined;
  /** An explanation for operators, such as `gray 'canary': label zone=eu`. */
  readonly reason: string;
  /** Set if the instance should have another release, which this process cannot use or find. */
  readonly problem: Error | undefined;
}

/** A release that this process validated and decrypted. */
export interface Accepted {
  readonly stored: StoredRelease;
  readonly release: Release;
  /** The items, for fast lookups that ignore `Object.prototype`. */
  readonly values: ReadonlyMap<string, unknown>;
}

/** The main release or a gray. With a `problem`, `accepted` is the last release that was usable. */
interface Slot {
  readonly accepted: Accepted | undefined;
  readonly problem?: Error | undefined;
}

/** A release as it is stored, and the instances that get it unless an earlier choice selects them. */
export interface Choice extends Pick<GrayRecord, 'name' | 'id' | 'rules'> {
  /** Null if there is no usable release. */
  readonly text: string | null;
}

/** Releases whose version may have named another release, before a removal of the namespace or a restore. */
export const reusedVersions = new WeakSet<Release>();

/** Bounds a key provider or an asynchronous schema that hangs. */
const acceptTimeoutMs = 10_000;

/** Validates and decrypts a release. @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TIMEOUT, ERR_ABORTED */
export async function accept(
  context: Context,
  stored: StoredRelease,
  signal: AbortSignal | undefined,
): Promise<Accepted> {
  const opened = acceptedRelease<ConfigItems>(context, stored);
  const release = await within(opened, { signal, timeoutMs: acceptTimeoutMs }, context.clock);
  const { items, secrets, version } = release;
  if (secrets.length > 0 && !context.secrets.enabled)
    context.logger.warn({ namespace: context.name, version }, 'secrets are unavailable without a cipher');
  return { stored, release, values: new Map(Object.getOwnPropertyNames(items).map((key) => [key, items[key]])) };
}

/** The releases of a namespace that are in use at one moment. Immutable, so no reader sees half of a change. */
export class LiveState {
  static readonly empty = new LiveState(0, { accepted: undefined }, []);

  readonly sequence: number;
  readonly #main: Slot;
  readonly #grays: readonly (GrayRecord & Slot)[];
  /** The highest version that this state or an earlier one accepted. */
  readonly #highest: number;

  private constructor(sequence: number, main: Slot, grays: readonly (GrayRecord & Slot)[], highest = 0) {
    this.#highest = Math.max(highest, ...[main, ...grays].map(({ accepted }) => accepted?.release.version ?? 0));
    this.sequence = sequence;
    this.#main = main;
    this.#grays = grays;
  }

  /** Why releases in use are unavailable. */
  get problems(): Error[] {
    return [this.#main, ...this.#grays].flatMap(({ problem }) => problem ?? []);
  }

  /** Whether a release is still in use only because its successor is unusable or missing. */
  get outlived(): boolean {
    return [this.#main, ...this.#grays].some(
      ({ accepted, problem }) => accepted !== undefined && problem !== undefined,
    );
  }

  /** What `resolve` chooses from: the grays, then the main release. Undefined without a gray. */
  get choices(): Choice[] | undefined {
    if (this.#grays.length === 0) return undefined;
    const main = { name: '', id: '', rules: [{ percent: 100 }], ...this.#main };
    return [...this.#grays, main].map(({ name, id, rules, accepted = main.accepted }) => {
      return { name, id, rules, text: accepted?.stored.text ?? null };
    });
  }

  /** The accepted release for a reference, if this state has it. */
  find({ version, hash }: ReleaseRef): Accepted | undefined {
    return [this.#main, ...this.#grays]
      .map(({ accepted }) => accepted)
      .find((accepted) => accepted?.release.version === version && accepted.release.hash === hash);
  }

  /**
   * The state for a new head. A release that cannot be used leaves its instances on the previous one.
   *
   * @param head undefined if the key does not exist
   * @param load returns the stored release, or undefined if it is missing
   */
  async next(
    context: Context,
    head: Head | undefined,
    load: (ref: ReleaseRef) => StoredRelease | undefined,
    signal: AbortSignal,
  ): Promise<LiveState> {
    const { keys } = context;
    const kept = <S extends Slot>(slot: S): S =>
      slot.accepted === undefined
        ? { ...slot, problem: undefined }
        : { ...slot, problem: damaged(keys.head, 'was deleted or reset') };
    if (head === undefined) return new LiveState(this.sequence, kept(this.#main), this.#grays.map(kept), this.#highest);

    const slotOf = async (ref: ReleaseRef, previous: Slot | undefined): Promise<Slot> => {
      try {
        const [known, stored] = [this.find(ref), load(ref)];
        if (known !== undefined && (stored === undefined || stored.text === known.stored.text))
          return { accepted: known };
        if (stored?.info.hash !== ref.hash) throw damaged(keys.release(ref.version), 'was deleted or replaced');
        const accepted = await accept(context, stored, signal).catch((error: unknown) => {
          if (error instanceof CoterieError)
            noteRefusal(context, error, stored.info, previous?.accepted?.release.version);
          throw error;
        });
        if (ref.version <= this.#highest) reusedVersions.add(accepted.release);
        return { accepted };
      } catch (error) {
        if (!(error instanceof CoterieError)) throw error;
        return { accepted: previous?.accepted, problem: error };
      }
    };
    const main = head.current === undefined ? kept(this.#main) : await slotOf(head.current, this.#main);
    const grays: (GrayRecord & Slot)[] = [];
    for (const gray of head.grays)
      grays.push({
        ...gray,
        ...(await slotOf(
          gray.release,
          this.#grays.find(({ id }) => id === gray.id),
        )),
      });
    return new LiveState(head.sequence, main, grays, this.#highest);
  }

  resolve(target: ConfigTarget): Assignment & { readonly accepted: Accepted | undefined } {
    const { gray, reason } = select(this.#grays, target);
    const { problem } = gray ?? this.#main;
    const accepted = gray?.accepted ?? this.#main.accepted;
    return { accepted, release: accepted?.release, gray: gray?.name, reason, problem };
  }
}
