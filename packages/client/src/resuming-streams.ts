import { CoterieError } from '@coterie/errors';
import type { EngineStream, IterateRequest, RawBatch, RawEvent, WatchRequest } from '@coterie/kv';
import { disjointRanges, keyAlone, type KeyRange, type RawEntry } from '@coterie/kv/commands';
import type { IteratePage, MemberEngine } from '@coterie/session';
import { currentRevision } from './member-reports.js';

/** A member that stops ends all its watches. A stack trace for each would stall the event loop. */
let stopped: CoterieError | undefined;

/** The client's state at one time. A watch compares two of them to learn what happened since it was called. */
export interface Moment {
  /** The newest revision that the cluster is known to have reached; 0 if none is known. */
  readonly revision: number;
  /** Stands in for `revision` at a call before any member has reported one. */
  readonly firstRevision: number;
  /** As a member last reported it. */
  readonly compactRevision: number;
  /** The writes issued so far. */
  readonly writes: number;
  /** How often no member has answered, so that all had to be dialled again. */
  readonly redials: number;
  /** The member in use. */
  readonly engine: MemberEngine | undefined;
}

/** How a stream finds its next member. */
export interface StreamHost {
  /** Opens a stream at the present member, or at the next one there is. */
  open<T>(what: string, open: (engine: MemberEngine) => EngineStream<T>, signal: AbortSignal): Promise<EngineStream<T>>;
  /**
   * Binds a stream to the current history of the cluster, before it is opened at a member.
   *
   * @param reached the revision that the stream depends on, if any
   * @returns whether the history was replaced since the previous call
   * @throws CoterieError ERR_COMPACTED or ERR_FUTURE_REVISION if it was, and the stream depends on a revision
   */
  rebase(reached: number | undefined): boolean;
  /** Whether a stream that broke for this reason goes on elsewhere; after a while. @throws the error, if not */
  again(error: unknown, signal: AbortSignal, established: boolean): Promise<void>;
  /** Reports a revision that the consumer will see, so that no later read returns an older state. */
  shown(revision: number): void;
  /** The history to which the stream is bound. */
  epoch(): number;
  now(): Moment;
}

/** A stream that goes on at another member where the one before was lost. */
abstract class Resuming<Item, Piece> implements EngineStream<Item> {
  protected readonly host: StreamHost;
  /** Whether any member has answered. */
  protected established = false;
  readonly #abort = new AbortController();
  #stream: Promise<EngineStream<Piece>> | undefined;
  #done = false;

  constructor(host: StreamHost) {
    this.host = host;
  }

  protected abstract open(engine: MemberEngine): EngineStream<Piece>;
  /** What the consumer gets of it: nothing, if all of it is for us. */
  protected abstract take(pieces: readonly Piece[]): readonly Item[];
  /** Whether an end that the member tells is the end of all. */
  protected abstract readonly ends: boolean;

  /** Continues a watch that is open already, so a member without capacity must not end it. */
  ofWatch(): this {
    this.established = true;
    return this;
  }

  /** Asks for it before anybody reads. */
  begin(): this {
    this.#stream = this.#open();
    return this;
  }

  async next(): Promise<readonly Item[] | undefined> {
    const { signal } = this.#abort;
    while (!signal.aborted && !this.#done) {
      try {
        const stream = await (this.#stream ??= this.#open());
        const pieces = await stream.next();
        if (signal.aborted) return undefined;
        if (pieces === undefined) {
          if (!this.ends) throw (stopped ??= new CoterieError('ERR_CLOSED', { message: 'the member has stopped' }));
          this.#done = true;
          return undefined;
        }
        const items = this.take(pieces);
        this.established = true;
        if (items.length > 0) return items;
      } catch (error) {
        if (signal.aborted) return undefined;
        this.#closeStream();
        await this.host.again(error, signal, this.established);
      }
    }
    return undefined;
  }

  close(): void {
    if (this.#abort.signal.aborted) return;
    this.#abort.abort();
    this.#closeStream();
  }

  #closeStream(): void {
    this.#stream?.then(
      (stream) => stream.close(),
      () => undefined,
    );
    this.#stream = undefined;
  }

  #open(): Promise<EngineStream<Piece>> {
    const stream = this.host.open('a stream', (engine) => this.open(engine), this.#abort.signal);
    // Whoever reads sees the fault; nobody has to.
    stream.catch(() => undefined);
    return stream;
  }
}

/** Entries of one revision, through however many members. */
export class ResumingIterate extends Resuming<RawEntry, IteratePage> {
  protected readonly ends = true;
  #request: IterateRequest;

  constructor(host: StreamHost, request: IterateRequest) {
    super(host);
    this.#request = request;
  }

  protected open(engine: MemberEngine): EngineStream<IteratePage> {
    const { revision } = this.#request;
    this.host.rebase(revision);
    const stream = engine.iterate(this.#request);
    return {
      next: async () => {
        const pages = await stream.next();
        if (pages !== undefined) return pages;
        // An empty range has no page, and so no revision, but it may show that keys were deleted.
        if (revision === undefined && !this.established) this.host.shown(await currentRevision(engine));
        return undefined;
      },
      close: () => stream.close(),
    };
  }

  protected take(pages: readonly IteratePage[]): readonly RawEntry[] {
    const entries = pages.flatMap((page) => page.entries);
    const last = entries.at(-1);
    const { range, reverse } = this.#request;
    const left: KeyRange =
      last === undefined
        ? range
        : reverse
          ? { start: range.start, end: last.key }
          : { ...range, start: keyAlone(last.key).end! };
    this.#request = { range: left, reverse, revision: pages[0]?.revision ?? this.#request.revision! };
    this.host.shown(this.#request.revision!);
    return entries;
  }
}

/**
 * Every change once and in order, through however many members.
 *
 * A watch without `fromRevision` starts at the member's current revision only if its request went out at once, ahead of
 * the client's later writes on the same connection. Otherwise it starts at the newest revision that was known when
 * `watch` was called. That may add changes from just before the call, as on a lagging peer, but it misses none.
 */
export class ResumingWatch extends Resuming<RawBatch, RawBatch> {
  /** Set if `synced` came without the whole initial state before it. */
  stateIncomplete = false;
  protected readonly ends = false;
  readonly #request: WatchRequest;
  #called: Moment;
  /** The first revision that was not delivered yet; undefined before the watch is open. */
  #from: number | undefined;
  /** The latest request: where it went, and whether it left the start to the member. */
  #sent: { readonly engine: MemberEngine; readonly atPresent: boolean } | undefined;
  /** Set when a member's current revision has proved unfit as the start. */
  #startsAtCall = false;
  #synced: boolean;

  constructor(host: StreamHost, request: WatchRequest) {
    super(host);
    this.#request = request;
    this.#called = host.now();
    this.#from = request.fromRevision;
    this.#synced = !request.initial;
  }

  /** Where the changes continue. A watch of the empty store has none, because it can move to another history. */
  get position(): string | undefined {
    const settled = this.#synced && !this.stateIncomplete && this.#from! > 2;
    return settled ? `${this.host.epoch()} ${this.#from!}` : undefined;
  }

  protected open(engine: MemberEngine): EngineStream<RawBatch> {
    const replaced = this.host.rebase(this.#from === undefined ? undefined : this.#from - 1);
    const now = this.host.now();
    if (this.#called.revision === 0) this.#called = { ...this.#called, revision: now.firstRevision };
    // The state at the call is gone, but a later one is just as complete.
    const stateCompacted = this.#request.initial && this.#called.revision < now.compactRevision;
    if (replaced || stateCompacted || this.#called.revision === 0) {
      [this.#called, this.#startsAtCall] = [now, false];
    } else if (this.#sent !== undefined || now.redials !== this.#called.redials) {
      // A later initial state includes the changes since the call. Only the client's own writes must come as changes.
      this.#startsAtCall ||= !this.#request.initial || now.writes !== this.#called.writes;
    }
    const fromRevision = this.#from ?? (this.#startsAtCall ? this.#called.revision + 1 : undefined);
    this.#sent = { engine, atPresent: fromRevision === undefined };
    const resumed = fromRevision === undefined ? {} : { fromRevision, initial: false };
    // Progress keeps the resume point of a quiet watch ahead of compaction.
    return engine.watch({ ...this.#request, progress: true, ...resumed });
  }

  protected take(batches: readonly RawBatch[]): readonly RawBatch[] {
    const taken: RawBatch[] = [];
    for (const batch of batches) {
      if (batch.kind === 'opened') {
        taken.push(...this.#opened(batch));
        continue;
      }
      if (batch.kind === 'change' && batch.revision < this.#from!) continue;
      this.#from = Math.max(this.#from!, batch.revision + 1);
      this.#synced ||= batch.kind === 'synced';
      if (batch.kind === 'progress' && !this.#request.progress) continue;
      this.host.shown(batch.revision);
      taken.push(batch);
    }
    return taken;
  }

  /** @throws CoterieError ERR_CLOSED if the watch must be opened again */
  #opened(batch: RawBatch): readonly RawBatch[] {
    const { revision } = batch;
    const { engine, atPresent } = this.#sent!;
    const now = this.host.now();
    // The member is behind, or a later write may have overtaken the request through another member.
    const overtaken = now.engine !== engine && now.writes !== this.#called.writes;
    if (atPresent && (revision < this.#called.revision || overtaken)) {
      this.#startsAtCall = true;
      throw new CoterieError('ERR_CLOSED', { message: 'the watch did not start where it was called' });
    }
    // A watch that names its revision opens with that, which may be still to come.
    if (this.#from === undefined) {
      this.#from = revision + 1;
      this.host.shown(revision);
    }
    const first = this.established ? [] : [batch];
    if (atPresent || this.#synced) return first;
    this.#synced = this.stateIncomplete = true;
    return [...first, { kind: 'synced', revision, events: [] }];
  }
}

/** Completes the initial state of a watch whose member did not deliver all of it, by iterating at the same revision. */
export class InitialWatch implements EngineStream<RawBatch> {
  readonly #watch: ResumingWatch;
  readonly #iterate: (range: KeyRange, revision: number) => EngineStream<RawEntry>;
  /** What is still to be delivered of the state, in key order. */
  #ranges: KeyRange[];
  #pages: EngineStream<RawEntry> | undefined;
  /** `synced` and the changes after it, while the rest of the state is read. */
  #held: readonly RawBatch[] = [];

  constructor(
    watch: ResumingWatch,
    { ranges, only }: WatchRequest,
    iterate: (range: KeyRange, revision: number) => EngineStream<RawEntry>,
  ) {
    this.#watch = watch;
    this.#iterate = iterate;
    this.#ranges = only === 'delete' ? [] : [...disjointRanges(ranges)];
  }

  async next(): Promise<readonly RawBatch[] | undefined> {
    if (this.#held.length === 0) {
      const batches = await this.#watch.next();
      if (batches === undefined) return undefined;
      for (const { kind, events } of batches) {
        const last = events.at(-1);
        if (kind === 'initial' && last?.type === 'put') this.#passed(keyAlone(last.entry.key).end!);
      }
      const at = this.#watch.stateIncomplete ? batches.findIndex(({ kind }) => kind === 'synced') : -1;
      if (at === -1) return batches;
      this.#held = batches.slice(at);
      if (at > 0) return batches.slice(0, at);
    }
    const held = this.#held;
    const { revision } = held[0]!;
    const entries = await this.#page(revision);
    if (entries !== undefined)
      return [{ kind: 'initial', revision, events: entries.map((entry): RawEvent => ({ type: 'put', entry })) }];
    this.#held = [];
    return held;
  }

  #passed(next: KeyRange['start']): void {
    this.#ranges = this.#ranges
      .filter(({ end }) => end === undefined || end > next)
      .map((range) => (range.start < next ? { ...range, start: next } : range));
  }

  close(): void {
    this.#pages?.close();
    this.#ranges.length = 0;
    this.#watch.close();
  }

  async #page(revision: number): Promise<readonly RawEntry[] | undefined> {
    for (;;) {
      const range = this.#pages === undefined ? this.#ranges.shift() : undefined;
      if (range !== undefined) this.#pages = this.#iterate(range, revision);
      if (this.#pages === undefined) return undefined;
      const entries = await this.#pages.next();
      if (entries !== undefined) return entries;
      this.#pages = undefined;
    }
  }
}
