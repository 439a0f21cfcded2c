import { invalidWrite } from '@coterie/errors';
import type { CallOptions } from '@coterie/kv';
import { callOptions } from '../../kernel/arguments.js';
import { Deadline } from '../../kernel/call.js';
import { diffOf, noContent, sameItem, withEdits } from '../content.js';
import type { Context } from '../context.js';
import {
  checkCurrent,
  conflict,
  expectedVersion,
  nextRelease,
  publishedRelease,
  type ConfigItems,
  type Release,
} from '../release.js';
import { commit, type Authorship } from '../storage/commit.js';
import { refOf, type GrayRecord, type Head } from '../storage/records.js';
import { withSnapshot, type Snapshot } from '../storage/snapshot.js';
import { checkName, commentOf } from '../values.js';
import { startAutoRollback, type AutoRollback, type AutoRollbackOptions } from './auto-rollback.js';
import { checkPercent, type GrayRule } from './rules.js';

/** The state of a running gray release. */
export interface GrayInfo {
  readonly name: string;
  /** The release that the selected instances get. */
  readonly version: number;
  /** The main release that it was based on; 0 for none. */
  readonly baseVersion: number;
  /** The main release changed since the start. The selected instances do not get those changes. */
  readonly behind: boolean;
  readonly rules: readonly GrayRule[];
  readonly priority: number;
  /** Who started it, and when (ms since the epoch). */
  readonly author: string;
  readonly at: number;
}

/** Options of a change to a gray. */
export interface GrayCallOptions extends CallOptions {
  /** Default: the author given to `start()` or `open()`. */
  author?: string | undefined;
  comment?: string | undefined;
}

/** A handle on one gray release. Its changes throw `ERR_CONFLICT` once the gray is promoted or abandoned. */
export interface Gray<C = ConfigItems> {
  readonly name: string;
  /** The present state; undefined once the gray has ended. */
  info(opts?: CallOptions): Promise<GrayInfo | undefined>;
  /** Sets the percentage of every rule that has one. @throws CoterieError ERR_INVALID_ARGUMENT if none has */
  setPercent(percent: number, opts?: GrayCallOptions): Promise<void>;
  /**
   * Publishes the gray's overrides on top of the main release, and ends the gray.
   *
   * @throws CoterieError ERR_CONFLICT with `diff` if the main release changed an overridden key meanwhile. Pass that
   *   release as `expect` to let the gray win.
   */
  promote(opts?: GrayCallOptions & { expect?: Release<C> | number | undefined }): Promise<Release<C>>;
  /** Ends the gray. Its instances return to the main release. */
  abandon(opts?: GrayCallOptions): Promise<void>;
  /** Abandons the gray when a metric stays above a threshold. */
  autoRollback(opts: AutoRollbackOptions): AutoRollback;
}

/** The public description of a gray. */
export function grayInfoOf({ name, release, base, rules, priority, author, at }: GrayRecord, head: Head): GrayInfo {
  const behind = base?.hash !== head.current?.hash;
  return { name, version: release.version, baseVersion: base?.version ?? 0, behind, rules, priority, author, at };
}

/** The implementation of `Gray`. It holds no state, so any process can manage any gray. */
export class GrayHandle<C> implements Gray<C> {
  readonly name: string;
  readonly #context: Context;
  /** The id alone repeats if the same gray is started after a removal or a restore. */
  readonly #isOwn: (gray: GrayRecord) => boolean;
  readonly #author: string | undefined;

  constructor(context: Context, { name, id, at }: GrayRecord, author: string | undefined) {
    this.name = name;
    this.#context = context;
    this.#isOwn = (gray) => gray.id === id && gray.at === at;
    this.#author = author;
  }

  async info(opts?: CallOptions): Promise<GrayInfo | undefined> {
    return withSnapshot(this.#context, new Deadline(callOptions(opts), this.#context.clock), ({ head }) => {
      const gray = head.grays.find(this.#isOwn);
      return gray && grayInfoOf(gray, head);
    });
  }

  async setPercent(percent: number, opts?: GrayCallOptions): Promise<void> {
    checkPercent(percent);
    await commit(this.#context, ...this.#call(callOptions(opts, ['author', 'comment'])), (snapshot) => {
      const { gray } = this.#find(snapshot);
      if (gray.rules.every((rule) => rule.percent === undefined))
        throw invalidWrite('percent', `cannot be set: the gray '${this.name}' has no rule with a percent`);
      const rules = gray.rules.map((rule) => (rule.percent === undefined ? rule : { ...rule, percent }));
      const grays = snapshot.head.grays.map((each) => (each === gray ? { ...gray, rules } : each));
      return { audit: { action: 'gray.percent' as const, gray: this.name, rules }, percent, head: { grays } };
    });
  }

  async promote(opts?: GrayCallOptions & { expect?: Release<C> | number | undefined }): Promise<Release<C>> {
    const context = this.#context;
    const checked = callOptions(opts, ['author', 'comment', 'expect']);
    const expected = expectedVersion(checked.expect);
    const { release } = await commit(context, ...this.#call(checked), async (snapshot, stamp) => {
      const { gray, others } = this.#find(snapshot);
      if (expected !== undefined) await checkCurrent(context, snapshot, expected);
      const { info, content: items } = await snapshot.referenced(gray.release);
      const main = (await snapshot.current())?.content ?? noContent;
      const overrides = new Map(info.overrides?.map((key) => [key, items.get(key) ?? null]));
      if (expected === undefined) {
        const base = (await snapshot.intactRelease(gray.base?.version))?.content ?? noContent;
        const lost = diffOf(base, main).filter(
          ({ key }) => overrides.has(key) && !sameItem(main.get(key), items.get(key)),
        );
        if (lost.length > 0)
          throw conflict(`the gray '${this.name}' would overwrite later changes to '${context.name}'`, snapshot, lost);
      }
      const content = withEdits(main, overrides);
      const release = await nextRelease(
        context,
        snapshot,
        { ...stamp, comment: stamp.comment || info.comment },
        content,
      );
      const versions = { from: snapshot.head.current?.version, to: release.info.version };
      return {
        audit: { action: 'gray.promote' as const, gray: this.name, ...versions },
        changes: diffOf(main, content),
        head: { current: refOf(release), grays: others },
        release,
      };
    });
    return publishedRelease(context, release);
  }

  async abandon(opts?: GrayCallOptions): Promise<void> {
    await commit(this.#context, ...this.#call(callOptions(opts, ['author', 'comment'])), (snapshot) => {
      const { gray, others } = this.#find(snapshot);
      const versions = { from: gray.release.version, to: snapshot.head.current?.version };
      return { audit: { action: 'gray.abandon' as const, gray: this.name, ...versions }, head: { grays: others } };
    });
  }

  autoRollback(opts: AutoRollbackOptions): AutoRollback {
    const author = opts?.author ?? this.#author;
    checkName('author', author);
    const gray = {
      name: this.name,
      running: async (signal: AbortSignal) => (await this.info({ signal })) !== undefined,
      abandon: (comment: string, signal: AbortSignal) => this.abandon({ author, comment, signal }),
    };
    return startAutoRollback(this.#context, gray, opts);
  }

  #call({ author = this.#author, comment, ...call }: GrayCallOptions): [Deadline, Authorship] {
    checkName('author', author);
    return [new Deadline(call, this.#context.clock), { author, comment: commentOf('comment', comment) }];
  }

  #find(snapshot: Snapshot): { gray: GrayRecord; others: GrayRecord[] } {
    const { grays } = snapshot.head;
    const gray = grays.find(this.#isOwn);
    if (gray === undefined) throw conflict(`the gray '${this.name}' was already promoted or abandoned`, snapshot);
    return { gray, others: grays.filter((each) => each !== gray) };
  }
}
