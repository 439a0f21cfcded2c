import { CoterieError } from '@coterie/errors';
import type { WatchEvent } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { Deadline } from '../../kernel/call.js';
import { storeIsClosed } from '../../kernel/errors.js';
import { again, Retries } from '../../kernel/retry.js';
import { unref } from '../../kernel/system-clock.js';
import { placeIn } from '../../kernel/unfenced.js';
import { within } from '../../kernel/waiting.js';
import type { Context } from '../context.js';
import type { Release } from '../release.js';
import { decodeHead, decodeRelease, type Head, type ReleaseRef } from '../storage/records.js';
import { highestRemoved, withSnapshot } from '../storage/snapshot.js';
import { LiveState, reusedVersions } from './live-state.js';
import { remedyOf } from './refusal.js';

/** A watch is silent both when nothing changes and when the quorum is lost. A periodic read tells the two apart. */
const probeIntervalMs = 5_000;

/** How long a caller waits for the search of the store's history, which then continues. */
const historyWaitMs = 1_000;

const refsOf = ({ current, grays }: Head): ReleaseRef[] => [
  ...(current ? [current] : []),
  ...grays.map(({ release }) => release),
];

/** The running feeds by store and by `Context.readerId`. */
const feeds = new WeakMap<object, Map<string, Feed>>();

/** The feed that all handles with the same options share. It starts if none is running with a current release. */
export function runningFeed(context: Context): Feed {
  const { store } = placeIn(context.kv);
  const running = feeds.get(store) ?? new Map<string, Feed>();
  const known = running.get(context.readerId);
  const feed = known === undefined || known.state?.outlived === true ? new Feed(context) : known;
  feeds.set(store, running.set(context.readerId, feed));
  return feed;
}

/**
 * Follows one namespace with one watch for all its subscribers, and stops when the last one leaves.
 *
 * After any failure it starts over from a linearizable read instead of resuming at a revision. That covers compaction
 * and also a restore from backup, where revisions and versions go back.
 */
export class Feed {
  /** Undefined until the first read succeeds. */
  state: LiveState | undefined;
  /** The store answered the last request. */
  connected = false;
  readonly #context: Context;
  readonly #subscribers = new Set<() => void>();
  readonly #stop = new AbortController();
  readonly #retries: Retries;
  readonly #timer: unknown;
  /** Aborting it makes the loop read the namespace again. */
  #round = new AbortController();
  #watching = false;
  #probing = false;
  #revision = 0;
  #headText: string | undefined;
  /** The stored text of the releases in use by key, including those that were refused. */
  #releaseTexts = new Map<string, string | undefined>();
  /** Why the last read failed. */
  #failure: { readonly error: unknown } | undefined;
  #logged = new Set<string>();
  #highestRemoved: Promise<number> | undefined;

  constructor(context: Context) {
    this.#context = context;
    // `#log` reports the errors, together with the problems of releases.
    this.#retries = new Retries({ clock: context.clock, signal: this.#stop.signal, logger: undefined, what: '' });
    this.#timer = unref(context.clock.setInterval(() => void this.#probe(), probeIntervalMs));
    void inRootContext(() => this.#run());
  }

  get stopped(): boolean {
    return this.#stop.signal.aborted;
  }

  /** Calls `fn`, which must not throw, after each change of `state`, `connected` or `stopped`. */
  subscribe(fn: () => void): () => void {
    this.#subscribers.add(fn);
    return () => {
      if (this.#subscribers.delete(fn) && this.#subscribers.size === 0) this.#end();
    };
  }

  /** Resolves when `state` includes every change that was acknowledged before the call. */
  async catchUp(deadline: Deadline): Promise<void> {
    const { kv, keys } = this.#context;
    const read = await kv.range({ gte: keys.head, lte: keys.head }, { ...deadline.rest(), keysOnly: true });
    const [head] = read.entries;
    // The revision of a deletion is unknown, so the feed must have seen that the head is missing, or a later head.
    const isCurrent = (): boolean =>
      this.#revision >= (head?.modRevision ?? read.revision) || (head === undefined && this.#headText === undefined);
    const earlier = this.#failure;
    // The store just answered, so there is no reason to wait out a backoff.
    if (!this.connected && (earlier !== undefined || this.state !== undefined)) this.#round.abort();
    let unsubscribe: (() => void) | undefined;
    const failure = new Promise<{ readonly error: unknown } | undefined>((resolve) => {
      const check = (): void => {
        if (this.stopped) resolve({ error: new CoterieError('ERR_CLOSED', { message: 'the store is closed' }) });
        else if (this.connected && isCurrent()) resolve(undefined);
        else if (this.#failure !== undefined && this.#failure !== earlier) resolve(this.#failure);
      };
      unsubscribe = this.subscribe(check);
      check();
    });
    const failed = await deadline.wait(failure).finally(unsubscribe);
    if (failed !== undefined) throw failed.error;
  }

  /** Whether the version of a release may have named another one, also before this feed started. Never rejects. */
  async isReused(release: Release): Promise<boolean> {
    if (reusedVersions.has(release) || !this.connected) return reusedVersions.has(release);
    this.#highestRemoved ??= highestRemoved(this.#context, this.#stop.signal).catch(() => {
      this.#highestRemoved = undefined;
      return 0;
    });
    const highest = within(this.#highestRemoved, { timeoutMs: historyWaitMs }, this.#context.clock);
    return release.version <= (await highest.catch(() => 0));
  }

  async #run(): Promise<void> {
    const { kv, keys } = this.#context;
    while (!this.stopped) {
      const { signal } = (this.#round = new AbortController());
      try {
        await this.#load();
        this.#watching = true;
        // A new release arrives in the same batch as the head that refers to it, so it needs no further read.
        const ranges = { anyOf: [keys.head, { prefix: keys.releases }] };
        for await (const { revision, events } of kv.watch(ranges, { fromRevision: this.#revision + 1, signal })) {
          await this.#onBatch(revision, events);
          this.#retries.progress();
        }
      } catch (error) {
        if (this.stopped) break;
        if (storeIsClosed(error)) this.#end();
        else this.#log([error]);
        if (!this.#watching) this.#failure = { error };
        this.connected = false;
        this.#notify();
      }
      this.#watching = false;
      if (!signal.aborted) await this.#retries.failed(again, signal);
    }
  }

  async #load(): Promise<void> {
    const { kv, keys, clock } = this.#context;
    const deadline = new Deadline({ signal: this.#stop.signal }, clock);
    const { revision, texts } = await withSnapshot(this.#context, deadline, async (snapshot) => {
      const releaseKeys = refsOf(snapshot.head).map(({ version }) => keys.release(version));
      const entries = await Promise.all(releaseKeys.map(async (key) => kv.get(key, snapshot.readOptions())));
      const texts = new Map(releaseKeys.map((key, index) => [key, entries[index]?.value]));
      return { revision: snapshot.revision, texts: texts.set(keys.head, snapshot.text) };
    });
    await this.#apply(revision, texts);
  }

  async #onBatch(revision: number, events: readonly WatchEvent[]): Promise<void> {
    const texts = new Map(events.map(({ type, entry }) => [entry.key, type === 'put' ? entry.value : undefined]));
    if (texts.has(this.#context.keys.head)) await this.#apply(revision, texts);
  }

  /** @param texts the head, and the releases that came with it */
  async #apply(revision: number, texts: ReadonlyMap<string, string | undefined>): Promise<void> {
    const { keys } = this.#context;
    const headText = texts.get(keys.head);
    const head = headText === undefined ? undefined : decodeHead(keys.head, headText);
    const load = ({ version }: ReleaseRef) => {
      const key = keys.release(version);
      const text = texts.get(key) ?? this.#releaseTexts.get(key);
      return text === undefined ? undefined : decodeRelease(key, text);
    };
    const previous = this.state ?? LiveState.empty;
    const state = await previous.next(
      this.#context,
      head,
      (ref) => (!texts.has(keys.release(ref.version)) && previous.find(ref) ? undefined : load(ref)),
      this.#stop.signal,
    );
    if (this.stopped) return;
    const inUse = (head === undefined ? [] : refsOf(head)).map(({ version }) => keys.release(version));
    this.#releaseTexts = new Map(inUse.map((key) => [key, texts.get(key) ?? this.#releaseTexts.get(key)]));
    this.state = state;
    this.connected = true;
    this.#revision = revision;
    this.#headText = headText;
    this.#failure = undefined;
    this.#log(state.problems);
    this.#notify();
  }

  async #probe(): Promise<void> {
    if (this.#probing || !this.#watching) return;
    const { kv, keys } = this.#context;
    const [state, round] = [this.state, this.#round];
    this.#probing = true;
    try {
      const head = await kv.get(keys.head, { signal: this.#stop.signal, timeoutMs: probeIntervalMs });
      this.#retries.progress();
      // Reading again also retries a release that was refused because a key provider was down.
      const outdated = head?.value !== this.#headText || !this.connected || state?.problems.length !== 0;
      if (this.state === state && outdated) round.abort();
    } catch (error) {
      if (this.stopped || this.state !== state || !this.connected) return;
      this.#log([error]);
      this.connected = false;
      this.#notify();
    } finally {
      this.#probing = false;
    }
  }

  /** Logs each problem once for as long as it lasts. */
  #log(problems: readonly unknown[]): void {
    const { logger, name } = this.#context;
    const remedies = new Map(problems.map((problem) => [String(problem), remedyOf(problem)]));
    for (const [error, remedy] of remedies) {
      if (this.#logged.has(error)) continue;
      const fields = { warning: 'CONFIG', namespace: name, error, ...(remedy !== undefined && { remedy }) };
      logger.warn(fields, 'keeping the last good configuration');
    }
    this.#logged = new Set(remedies.keys());
  }

  #notify(): void {
    for (const fn of [...this.#subscribers]) if (this.#subscribers.has(fn)) fn();
  }

  #end(): void {
    const running = feeds.get(placeIn(this.#context.kv).store);
    if (running?.get(this.#context.readerId) === this) running.delete(this.#context.readerId);
    this.connected = false;
    this.#context.clock.clearInterval(this.#timer);
    this.#stop.abort();
    this.#round.abort();
  }
}
