import { invalidWrite } from '@coterie/errors';
import { isPlainObject, kindOf, type CallOptions } from '@coterie/kv';
import { callOptions } from '../kernel/arguments.js';
import { Deadline } from '../kernel/call.js';
import { wellFormed } from '../kernel/names.js';
import {
  diffOf,
  noContent,
  plainEntriesOf,
  sameItem,
  secretKeysOf,
  withEdits,
  type ConfigChange,
  type Content,
  type Item,
} from './content.js';
import type { Context } from './context.js';
import { configLimits } from './limits.js';
import {
  checkCurrent,
  conflict,
  expectedVersion,
  nextRelease,
  publishedRelease,
  type ConfigItems,
  type Expected,
  type Release,
} from './release.js';
import { refuseStaleEdits } from './stale-edits.js';
import { commit, type Authorship, type Plan } from './storage/commit.js';
import { encodeLimited, refOf, type DraftRecord, type StoredRelease } from './storage/records.js';
import { withSnapshot, type Snapshot } from './storage/snapshot.js';
import { canonicalJson, checkName, commentOf, jsonValueOf, tooLarge } from './values.js';

/** Options of `draft.publish()`. */
export interface PublishOptions<C = ConfigItems> extends CallOptions {
  author: string;
  comment?: string | undefined;
  /**
   * The main release that the caller has seen; 0 for none. Default: the base of the draft. Naming a newer one applies
   * the edits on top of it, unless that would undo a later change of an edited item.
   */
  expect?: Release<C> | number | undefined;
}

/** Edits on top of one release. They stay in this process until `save()` or `publish()`. */
export interface Draft<C = ConfigItems> {
  /** The release that the draft is based on; 0 for none. */
  readonly baseVersion: number;
  /** The items with the edits applied, without secrets. */
  readonly items: Readonly<Partial<C>>;
  /** The keys that are secrets, sorted. */
  readonly secrets: readonly string[];
  /**
   * Sets an item to a copy of a JSON value. A secret stays a secret; `delete()` it first to make it a plain item.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
   */
  set<P extends keyof C & string>(key: P, value: C[P]): this;
  /** Sets an item that is stored encrypted. @throws CoterieError ERR_INVALID_ARGUMENT, also without a `cipher` */
  setSecret(key: keyof C & string, value: string): this;
  delete(key: keyof C & string): this;
  /** Replaces all items, or none if one is invalid. Secrets that `items` does not name are kept. */
  replace(items: Readonly<Partial<C>>): this;
  /** The changes against the base. Every `setSecret()` counts as a change. */
  diff(): ConfigChange[];
  /** One warning for each edit that brings back a change which the base release rolled back. */
  warnings(): { readonly key: string; readonly message: string }[];
  /**
   * Stores the draft under a name, so that another process can review and publish it. Clients do not see it.
   *
   * @throws CoterieError ERR_CONFLICT if another editor saved under this name meanwhile
   */
  save(opts: CallOptions & { name?: string | undefined; author: string }): Promise<void>;
  /**
   * Publishes the draft as the next main release, and deletes its saved copy. The draft is then based on that release.
   *
   * @throws CoterieError ERR_CONFLICT with `diff` if the main release is not the expected one, or has changed an item
   *   that the draft edits; ERR_INVALID_ARGUMENT with `issues` if the schema fails; ERR_PERMISSION; ERR_TOO_LARGE
   */
  publish(opts: PublishOptions<C>): Promise<Release<C>>;
}

/** `clear` is a secret that is not encrypted yet; `null` is a deletion. */
type Edit = Item | { readonly clear: string } | null;

/** What a draft starts from. */
export interface DraftOrigin {
  readonly baseVersion: number;
  /** Undefined if there is none. The main release is used if retention removed the base of a saved draft. */
  readonly base: StoredRelease | undefined;
  /** The release that `base` replaced, if `base` is a rollback. */
  readonly rolledBack?: StoredRelease | undefined;
  readonly saved?: DraftRecord | undefined;
}

/** The plan of a release from a draft. */
export type DraftPlan = Plan & { readonly release: StoredRelease };

/** Stands for a secret that is not encrypted yet. It equals no stored secret. */
const unsealed: Item = { secret: { id: '', keyId: '', iv: '', data: '' } };

/** Reads the base of a new draft, or of a saved one. */
export async function originOf(snapshot: Snapshot, saved?: DraftRecord): Promise<DraftOrigin> {
  const savedBase = await snapshot.release(saved?.baseVersion);
  // Without any base, the draft would not know which keys are secrets.
  const base = saved?.baseVersion === 0 ? undefined : (savedBase ?? (await snapshot.current()));
  const rolledBack =
    base?.info.restores === undefined ? undefined : await snapshot.intactRelease(base.info.baseVersion);
  return { baseVersion: saved?.baseVersion ?? base?.info.version ?? 0, base, rolledBack, saved };
}

/** The items that the edits were made on, unless retention has removed that release. */
function baseOf({ baseVersion, base }: DraftOrigin): Content | undefined {
  if (baseVersion === 0) return noContent;
  return base?.info.version === baseVersion ? base.content : undefined;
}

export class NamespaceDraft<C> implements Draft<C> {
  readonly #context: Context;
  /** Who edits through this handle, if known. */
  readonly #editor: string | undefined;
  #origin: DraftOrigin;
  readonly #edits: Map<string, Edit>;
  /** The edits as they were last saved. */
  #savedEdits: ReadonlyMap<string, Edit>;

  constructor(context: Context, origin: DraftOrigin, editor: string | undefined) {
    this.#context = context;
    this.#origin = origin;
    this.#editor = editor;
    this.#edits = new Map(Object.entries(origin.saved?.edits ?? {}));
    this.#savedEdits = new Map(this.#edits);
  }

  get baseVersion(): number {
    return this.#origin.baseVersion;
  }

  get items(): Readonly<Partial<C>> {
    return Object.freeze(Object.fromEntries(plainEntriesOf(this.#preview()))) as Partial<C>;
  }

  get secrets(): readonly string[] {
    return secretKeysOf(this.#preview());
  }

  set(key: string, value: unknown): this {
    this.#edits.set(key, this.#editOf(key, value));
    return this;
  }

  setSecret(key: string, value: string): this {
    this.#edits.set(key, this.#secretEditOf(key, value));
    return this;
  }

  delete(key: string): this {
    wellFormed('key', key, configLimits.keyBytes);
    this.#edits.set(key, null);
    return this;
  }

  replace(items: Readonly<Partial<C>>): this {
    if (!isPlainObject(items)) throw invalidWrite('items', `must be a plain object, not ${kindOf(items)}`);
    const entries = Object.entries(items);
    if (entries.length > configLimits.items) throw tooLarge('the draft', configLimits.items, 'items');
    const edits = new Map(entries.map(([key, value]) => [key, this.#editOf(key, value)]));
    const before = this.#preview();
    for (const [key] of plainEntriesOf(before)) if (!edits.has(key)) this.#edits.set(key, null);
    // Unchanged items are not edits: they would become overrides of a gray release.
    for (const [key, edit] of edits)
      if ('clear' in edit || !sameItem(edit, before.get(key))) this.#edits.set(key, edit);
    return this;
  }

  diff(): ConfigChange[] {
    return diffOf(this.#origin.base?.content ?? noContent, this.#preview());
  }

  warnings(): { key: string; message: string }[] {
    const { base, rolledBack } = this.#origin;
    if (base === undefined || rolledBack === undefined) return [];
    const content = this.#preview();
    const cause = `release ${rolledBack.info.version}, which '${base.info.author}' rolled back`;
    return this.diff()
      .filter(({ key }) => sameItem(content.get(key), rolledBack.content.get(key)))
      .map(({ key }) => ({ key, message: `the draft brings back the change to '${key}' from ${cause}` }));
  }

  async save(opts: CallOptions & { name?: string | undefined; author: string }): Promise<void> {
    const context = this.#context;
    const origin = this.#origin;
    const { name = origin.saved?.name, author, ...call } = callOptions(opts, ['name', 'author']);
    checkName('name', name);
    checkName('author', author);
    const edits = new Map(this.#edits);
    const editor = this.#lastEditor(author);
    const deadline = new Deadline(call, context.clock);
    const { saved } = await commit(context, deadline, { author, comment: '' }, async (snapshot, { at }) => {
      const stored = await this.#checkSaved(snapshot, name, origin, edits);
      if (stored === undefined && (await snapshot.drafts()).length >= configLimits.drafts)
        throw tooLarge(`'${context.name}'`, configLimits.drafts, 'saved drafts');
      // A saved draft names its base by version only.
      const storedBase = await snapshot.intactRelease(origin.base?.info.version);
      if (origin.baseVersion > snapshot.head.latest || (storedBase && storedBase.info.hash !== origin.base?.info.hash))
        throw conflict(`the base of the draft, release ${origin.baseVersion}, was removed or replaced`, snapshot);
      const base = origin.base?.content ?? noContent;
      const main = (await snapshot.intactRelease(snapshot.head.current?.version))?.content ?? noContent;
      const sealed = await this.#seal(this.#rebased(edits, origin, main), base, snapshot);
      const { baseVersion } = origin;
      const about = { name, sequence: snapshot.head.sequence + 1, baseVersion, editor, at };
      const saved = { ...about, edits: Object.fromEntries(sealed) };
      const ops = [
        context.kv.op.put(context.keys.draft(name), encodeLimited('the draft', about, { edits: saved.edits })),
      ];
      const changes = diffOf(base, withEdits(base, sealed));
      return { audit: { action: 'draft.save' as const, draft: name, editor }, changes, ops, saved };
    });
    this.#origin = { ...this.#origin, saved };
    this.#savedEdits = edits;
  }

  async publish(opts: PublishOptions<C>): Promise<Release<C>> {
    const context = this.#context;
    const { author, comment, expect, ...call } = callOptions(opts, ['author', 'comment', 'expect']);
    checkName('author', author);
    const by = { author, comment: commentOf('comment', comment) };
    const edits = new Map(this.#edits);
    const plan = this.planner(context, author, expectedVersion(expect));
    const { release } = await commit(context, new Deadline(call, context.clock), by, plan);
    this.#origin = { baseVersion: release.info.version, base: release };
    for (const [key, edit] of edits) if (this.#edits.get(key) === edit) this.#edits.delete(key);
    this.#savedEdits = new Map();
    return publishedRelease(context, release);
  }

  /**
   * Captures the present edits, and returns the function that plans their release.
   *
   * @param context of the handle that publishes, whose schema and policy apply
   * @param gray the name of the gray, if the release is not a main release
   */
  planner(
    context: Context,
    author: string,
    expect: Expected | undefined,
    gray?: string,
  ): (snapshot: Snapshot, stamp: Authorship & { readonly at: number }) => Promise<DraftPlan> {
    if (context.name !== this.#context.name) throw invalidWrite('draft', `belongs to '${this.#context.name}'`);
    const origin = this.#origin;
    const edits = new Map(this.#edits);
    const editor = this.#lastEditor(author);
    const expected = expect ?? { version: origin.baseVersion };
    for (const { key, message } of this.warnings()) context.logger.warn({ namespace: context.name, key }, message);
    return async (snapshot, stamp) => {
      await checkCurrent(
        context,
        snapshot,
        expected,
        expected.version === origin.baseVersion ? origin.base : undefined,
      );
      const draft = origin.saved?.name;
      if (draft !== undefined) await this.#checkSaved(snapshot, draft, origin, edits);
      const base = (await snapshot.current())?.content ?? noContent;
      const content = withEdits(base, await this.#seal(edits, base, snapshot));
      const edited = { keys: edits.keys(), baseVersion: origin.baseVersion, base: baseOf(origin), result: content };
      refuseStaleEdits(context.name, snapshot, base, edited);
      const fields = gray === undefined ? stamp : { ...stamp, gray, overrides: [...edits.keys()].sort() };
      const release = await nextRelease(context, snapshot, fields, content);
      const action = gray === undefined ? 'publish' : 'gray.start';
      return {
        audit: { action, from: snapshot.head.current?.version, to: release.info.version, editor, draft, gray },
        changes: diffOf(base, content),
        head: gray === undefined ? { current: refOf(release) } : {},
        release,
        ops: draft === undefined ? [] : [context.kv.op.delete(context.keys.draft(draft))],
      };
    };
  }

  /**
   * Checks edits as `publish()` would if they had been made on the release `baseVersion`. The console needs that,
   * because its page collects edits over several releases before they become a draft.
   *
   * @throws CoterieError ERR_CONFLICT
   */
  async checkEdits(baseVersion: number, keys: Iterable<string> = this.#edits.keys()): Promise<void> {
    const context = this.#context;
    const edited = { keys: [...keys], baseVersion, result: this.#preview() };
    await withSnapshot(context, new Deadline({}, context.clock), async (snapshot) => {
      const base = baseOf({ baseVersion, base: await snapshot.release(baseVersion) });
      refuseStaleEdits(context.name, snapshot, (await snapshot.current())?.content ?? noContent, { ...edited, base });
    });
  }

  /** Edits by an unnamed editor count as the caller's, so that they cannot bypass the two-person rule. */
  #lastEditor(caller: string): string {
    const unsaved = [...this.#edits].some(([key, edit]) => this.#savedEdits.get(key) !== edit);
    return (unsaved ? undefined : this.#origin.saved?.editor) ?? this.#editor ?? caller;
  }

  /** @throws CoterieError ERR_CONFLICT unless the draft stored under `name` is the one that this handle knows */
  async #checkSaved(
    snapshot: Snapshot,
    name: string,
    { saved, base }: DraftOrigin,
    edits: ReadonlyMap<string, Edit>,
  ): Promise<DraftRecord | undefined> {
    const stored = await snapshot.draft(name);
    // Not by `sequence` alone, which starts again when the namespace is removed.
    if (canonicalJson(stored ?? null) === canonicalJson(saved?.name === name ? saved : null)) return stored;
    if (stored === undefined) throw conflict(`the draft '${name}' was published or discarded`, snapshot);
    const theirs = withEdits(base?.content ?? noContent, Object.entries(stored.edits));
    const problem = `'${stored.editor}' saved another version of the draft '${name}'`;
    throw conflict(problem, snapshot, diffOf(this.#preview(edits), theirs));
  }

  /** The edits to save. A key that became a secret after the draft started stays one. */
  #rebased(edits: ReadonlyMap<string, Edit>, origin: DraftOrigin, base: Content): Map<string, Edit> {
    const rebased = new Map(edits);
    for (const [key, edit] of edits) {
      const becameSecret = base.get(key)?.secret !== undefined && origin.base?.content.get(key)?.secret === undefined;
      if (becameSecret && edit !== null && 'value' in edit) rebased.set(key, this.#secretEditOf(key, edit.value));
    }
    return rebased;
  }

  async #seal(edits: ReadonlyMap<string, Edit>, base: Content, { head }: Snapshot): Promise<Map<string, Item | null>> {
    const { secrets } = this.#context;
    const sealed = new Map<string, Item | null>();
    for (const [key, edit] of edits) {
      if (edit === null || !('clear' in edit)) {
        sealed.set(key, edit);
        continue;
      }
      // An unchanged secret keeps its id, so that it does not appear in the diff.
      const old = base.get(key)?.secret;
      const unchanged = old !== undefined && (await secrets.open(key, old).catch(() => undefined)) === edit.clear;
      const secret = await secrets.seal(key, edit.clear, secrets.keyIdOr(head.keyId), unchanged ? old.id : undefined);
      sealed.set(key, { secret });
    }
    return sealed;
  }

  #preview(edits: ReadonlyMap<string, Edit> = this.#edits): Content {
    const items = [...edits].map(([key, edit]) => [key, edit !== null && 'clear' in edit ? unsealed : edit] as const);
    return withEdits(this.#origin.base?.content ?? noContent, items);
  }

  #editOf(key: string, value: unknown): NonNullable<Edit> {
    wellFormed('key', key, configLimits.keyBytes);
    const now = this.#edits.has(key) ? this.#edits.get(key) : this.#origin.base?.content.get(key);
    const isSecret = now !== undefined && now !== null && ('clear' in now || now.secret !== undefined);
    return isSecret ? this.#secretEditOf(key, value) : { value: jsonValueOf(key, value) };
  }

  #secretEditOf(key: string, value: unknown): { readonly clear: string } {
    wellFormed('key', key, configLimits.keyBytes);
    if (!this.#context.secrets.enabled) throw invalidWrite('cipher', `is required to set the secret '${key}'`);
    if (typeof value !== 'string' || /\p{Surrogate}/u.test(value))
      throw invalidWrite('value', `of the secret '${key}' must be a well-formed string`);
    if (value.length > configLimits.releaseBytes)
      throw tooLarge(`the secret '${key}'`, configLimits.releaseBytes, 'bytes');
    return { clear: value };
  }
}
