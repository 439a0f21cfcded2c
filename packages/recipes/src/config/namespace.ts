import { invalidWrite } from '@coterie/errors';
import type { CallOptions, EndlessOptions } from '@coterie/kv';
import { callOptions, checkFlag, endlessOptions } from '../kernel/arguments.js';
import { Deadline } from '../kernel/call.js';
import { checkInteger } from '../kernel/numbers.js';
import { auditOf, verifyAudit, type AuditAnchor, type AuditOptions, type AuditVerification } from './audit.js';
import type { ConfigClient } from './client/client.js';
import { runningFeed, type Feed } from './client/feed.js';
import { listInstances, type ConfigInstance } from './client/instances.js';
import type { Assignment } from './client/live-state.js';
import { openClient, type ConfigClientOptions } from './client/open-client.js';
import { FeedView, type ConfigView } from './client/view.js';
import { diffOf, noContent, type ConfigChange } from './content.js';
import type { Context } from './context.js';
import { NamespaceDraft, originOf, type Draft } from './draft.js';
import { graysOf, type Grays } from './gray/grays.js';
import { select, targetOf, type ConfigTarget } from './gray/rules.js';
import {
  checkCurrent,
  expectedVersion,
  nextRelease,
  publishedRelease,
  type ConfigItems,
  type Release,
} from './release.js';
import { rotate } from './rotation.js';
import { savedDraftsOf, type SavedDrafts } from './saved-drafts.js';
import type { AuditEntry } from './storage/audit-entry.js';
import { commit } from './storage/commit.js';
import { entriesOf } from './storage/pages.js';
import { decodeRelease, refOf } from './storage/records.js';
import { withSnapshot, type Snapshot } from './storage/snapshot.js';
import { checkName, commentOf } from './values.js';

/** Which releases `history()` returns. */
export interface HistoryOptions extends EndlessOptions {
  limit?: number | undefined;
  /** Includes gray releases. Default false. */
  grays?: boolean | undefined;
}

/** Options of `rollback()`. */
export interface RollbackOptions<C = ConfigItems> extends CallOptions {
  /** The version whose content to publish again. */
  to: number;
  author: string;
  reason?: string | undefined;
  /** Rolls back only if this is the main release. */
  expect?: Release<C> | number | undefined;
}

/** Options of `rotate()`. */
export interface RotateOptions extends CallOptions {
  /** Default: `cipher.keyId`. */
  keyId?: string | undefined;
  author: string;
  comment?: string | undefined;
}

/** A set of items that are released together. All reads are linearizable. */
export interface ConfigNamespace<C extends object = ConfigItems> {
  readonly name: string;
  readonly gray: Grays<C>;
  readonly drafts: SavedDrafts<C>;
  /** Starts a draft from the main release. `author` names its editor for the audit log and the two-person rule. */
  draft(opts?: CallOptions & { author?: string | undefined }): Promise<Draft<C>>;
  /** The main release; undefined before the first one. */
  current(opts?: CallOptions): Promise<Release<C> | undefined>;
  /** A main or gray release; undefined if it does not exist or retention removed it. */
  release(version: number, opts?: CallOptions): Promise<Release<C> | undefined>;
  /** The stored releases, newest first. */
  history(opts?: HistoryOptions): AsyncIterableIterator<Release<C>>;
  /** The changes between two versions; 0 is the empty namespace. @throws CoterieError ERR_INVALID_ARGUMENT */
  diff(from: number, to: number, opts?: CallOptions): Promise<ConfigChange[]>;
  /**
   * Publishes the content of any stored release as a new main release. Running grays continue.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT if `to` is not stored, and as `draft.publish()`
   */
  rollback(opts: RollbackOptions<C>): Promise<Release<C>>;
  /**
   * Makes `keyId` the encryption key of the namespace, and republishes the main and gray releases under it.
   *
   * @returns the versions of the new releases
   */
  rotate(opts: RotateOptions): Promise<number[]>;
  /** The audit log. */
  audit(opts?: AuditOptions): AsyncIterableIterator<AuditEntry>;
  /** Verifies the audit chain and the stored releases. `anchor` is an earlier result that the chain must contain. */
  verifyAudit(opts?: CallOptions & { anchor?: AuditAnchor | undefined }): Promise<AuditVerification>;
  /**
   * Follows the release of one instance. It starts with every change that was acknowledged before the call.
   *
   * @throws CoterieError the store's error, or ERR_INVALID_ARGUMENT if the release fails the schema or cannot be
   *   decrypted, unless the last-good file is usable; ERR_PERMISSION
   */
  client(opts?: ConfigClientOptions): Promise<ConfigClient<C>>;
  /** Follows the main release and all grays. Views and clients with the same options share one watch. */
  follow(opts?: CallOptions): Promise<ConfigView<C>>;
  /** The release that an instance should have now. */
  resolve(opts?: CallOptions & ConfigTarget): Promise<Assignment<C>>;
  /** The running clients, with the release that each one reports. */
  instances(opts?: CallOptions): Promise<ConfigInstance[]>;
}

const releasesPerPage = 16;

export class Namespace<C extends object> implements ConfigNamespace<C> {
  readonly name: string;
  readonly gray: Grays<C>;
  readonly drafts: SavedDrafts<C>;
  readonly #context: Context;
  #feed: Feed | undefined;

  constructor(context: Context) {
    this.name = context.name;
    this.gray = graysOf(context);
    this.drafts = savedDraftsOf(context);
    this.#context = context;
  }

  async draft(opts?: CallOptions & { author?: string | undefined }): Promise<Draft<C>> {
    const { author, ...call } = callOptions(opts, ['author']);
    if (author !== undefined) checkName('author', author);
    return new NamespaceDraft<C>(this.#context, await this.#read(call, originOf), author);
  }

  async current(opts?: CallOptions): Promise<Release<C> | undefined> {
    const stored = await this.#read(callOptions(opts), (snapshot) => snapshot.current());
    return stored && publishedRelease(this.#context, stored);
  }

  async release(version: number, opts?: CallOptions): Promise<Release<C> | undefined> {
    checkInteger('version', version, 0);
    const stored = await this.#read(callOptions(opts), (snapshot) => snapshot.release(version));
    return stored && publishedRelease(this.#context, stored);
  }

  async *history(opts?: HistoryOptions): AsyncGenerator<Release<C>, undefined> {
    const { limit, grays = false, signal } = endlessOptions(opts, ['limit', 'grays']);
    if (limit !== undefined) checkInteger('limit', limit, 1);
    checkFlag(grays, 'grays');
    const { kv, keys } = this.#context;
    let count = 0;
    for await (const { key, value } of entriesOf(kv, keys.releases, releasesPerPage, () => ({
      signal,
      reverse: true,
    }))) {
      const stored = decodeRelease(key, value);
      if (stored.info.gray !== undefined && !grays) continue;
      yield await publishedRelease<C>(this.#context, stored);
      if (++count === limit) break;
    }
    return undefined;
  }

  async diff(from: number, to: number, opts?: CallOptions): Promise<ConfigChange[]> {
    checkInteger('from', from, 0);
    checkInteger('to', to, 0);
    return this.#read(callOptions(opts), async (snapshot) => {
      const contentOf = async (argument: string, version: number) =>
        version === 0 ? noContent : (await snapshot.requested(argument, version)).content;
      return diffOf(await contentOf('from', from), await contentOf('to', to));
    });
  }

  async rollback(opts: RollbackOptions<C>): Promise<Release<C>> {
    const context = this.#context;
    const { to, author, reason, expect, ...call } = callOptions(opts, ['to', 'author', 'reason', 'expect']);
    checkInteger('to', to, 1);
    checkName('author', author);
    const by = { author, comment: commentOf('reason', reason) };
    const expected = expectedVersion(expect);
    const { release } = await commit(context, new Deadline(call, context.clock), by, async (snapshot, stamp) => {
      if (expected !== undefined) await checkCurrent(context, snapshot, expected);
      const { content } = await snapshot.requested('to', to);
      const from = snapshot.head.current?.version;
      const release = await nextRelease(context, snapshot, { ...stamp, restores: to }, content);
      return {
        audit: { action: 'rollback' as const, from, to: release.info.version },
        changes: diffOf((await snapshot.intactRelease(from))?.content ?? noContent, content),
        head: { current: refOf(release) },
        release,
      };
    });
    return publishedRelease(context, release);
  }

  async rotate(opts: RotateOptions): Promise<number[]> {
    const { clock, secrets } = this.#context;
    const { keyId, author, comment, ...call } = callOptions(opts, ['keyId', 'author', 'comment']);
    if (keyId !== undefined) checkName('keyId', keyId);
    checkName('author', author);
    const by = { author, comment: commentOf('comment', comment) };
    return rotate(this.#context, new Deadline(call, clock), by, secrets.keyIdOr(keyId));
  }

  audit(opts?: AuditOptions): AsyncIterableIterator<AuditEntry> {
    return auditOf(this.#context, opts);
  }

  async verifyAudit(opts?: CallOptions & { anchor?: AuditAnchor | undefined }): Promise<AuditVerification> {
    const { anchor, ...call } = callOptions(opts, ['anchor']);
    if (anchor !== undefined && !(Number.isSafeInteger(anchor?.sequence) && typeof anchor.hash === 'string'))
      throw invalidWrite('anchor', 'must have the sequence and the hash of an audit entry');
    return this.#read(call, (snapshot) => verifyAudit(this.#context, snapshot, anchor));
  }

  client(opts?: ConfigClientOptions): Promise<ConfigClient<C>> {
    return openClient<C>(this.#context, (catchUp, open) => this.#onFeed(catchUp, open), opts);
  }

  async follow(opts?: CallOptions): Promise<ConfigView<C>> {
    const deadline = new Deadline(callOptions(opts), this.#context.clock);
    return this.#onFeed(
      (feed) => feed.catchUp(deadline),
      (feed) => new FeedView<C>(this.#context, feed),
    );
  }

  async resolve(opts?: CallOptions & ConfigTarget): Promise<Assignment<C>> {
    const checked = callOptions(opts, ['labels', 'instanceId']);
    const target = targetOf(checked);
    return this.#read(checked, async (snapshot) => {
      const { gray, reason } = select(snapshot.head.grays, target);
      const stored = await (gray === undefined ? snapshot.current() : snapshot.referenced(gray.release));
      const release = stored && (await publishedRelease<C>(this.#context, stored));
      return { release, gray: gray?.name, reason, problem: undefined };
    });
  }

  async instances(opts?: CallOptions): Promise<ConfigInstance[]> {
    return listInstances(this.#context, callOptions(opts));
  }

  #read<T>(call: CallOptions, read: (snapshot: Snapshot) => Promise<T>): Promise<T> {
    return withSnapshot(this.#context, new Deadline(call, this.#context.clock), read);
  }

  /** Opens a reader on this handle's feed, or on the one that it shares with others. */
  async #onFeed<T>(catchUp: (feed: Feed) => Promise<void>, open: (feed: Feed) => T): Promise<T> {
    const feed = this.#feed?.stopped === false ? this.#feed : runningFeed(this.#context);
    const unsubscribe = feed.subscribe(() => undefined);
    try {
      await catchUp(feed);
      // A new handle must not start on a release that other handles only keep for lack of a usable one.
      if (feed !== this.#feed && feed.state?.outlived === true) return await this.#onFeed(catchUp, open);
      return open((this.#feed = feed));
    } finally {
      unsubscribe();
    }
  }
}
