import { CoterieError, hasCode } from '@coterie/errors';
import type {
  CallControl,
  EngineStream,
  GetRequest,
  HeldLeases,
  IterateRequest,
  KvEngine,
  LeasesRequest,
  RangeRequest,
  RawBatch,
  RawLease,
  ReadRequest,
  VersionsPage,
  VersionsRequest,
  WatchRequest,
} from '@coterie/kv';
import {
  firstFeatureLevel,
  levelOf,
  lowestServedLevel,
  type RawEntry,
  type RawRange,
  type WriteRequest,
  type WriteResult,
} from '@coterie/kv/commands';
import { channelSourceSymbol, type RawChannelCount, type SubscribersRequest } from '@coterie/kv/parts';
import {
  Deadlines,
  memberPortLimits,
  Proposer,
  WriteQueue,
  type MemberEngine,
  type WriteQueueOptions,
} from '@coterie/session';
import { closedError, isGone, outdatedError } from './call-errors.js';
import { currentRevision, readAll } from './member-reports.js';
import { isHistoryBound, replacedText } from './cluster-history.js';
import { HostedGets } from './hosted-gets.js';
import { MemberPool, type PoolOptions, type Use } from './member-pool.js';
import { openWatch } from './open-watch.js';
import { ResumingIterate, type StreamHost } from './resuming-streams.js';
import type { ClientPorts } from './ports.js';
import { RemoteChannels } from './remote-channels.js';
import { RemoteManagement } from './remote-management.js';
import { RemoteReads, type Ask, type AskHost } from './remote-reads.js';
import { RemoteSession, sentBytesMax } from './remote-session.js';
import { ReopenQueue } from './reopen-queue.js';
import { withCause } from './trouble.js';
import { WatchFeeds } from './watch-feeds.js';

/** How often a new stream is sent to members that have no capacity for it. */
const overloadedTries = 10;
/** The most open watches and iterations. The rest of a connection's streams is kept for the session and the status. */
const streamsMax = memberPortLimits.portStreams - 64;
/** Errors about the member that served a stream, and errors about the cluster, which a stream waits out. */
const unfitCodes = ['ERR_CORRUPT', 'ERR_STORAGE', 'ERR_NO_SPACE', 'ERR_FEATURE_LEVEL'];
const outageCodes = ['ERR_NO_LEADER', 'ERR_TIMEOUT'];

/** The engine of a `Kv` without a replica: reads ask a member, writes go through a session of their own. */
export class RemoteEngine implements KvEngine {
  readonly pool: MemberPool;
  readonly management: RemoteManagement;
  readonly [channelSourceSymbol]: RemoteChannels;
  readonly #ports: ClientPorts;
  readonly #requestTimeoutMs: number;
  readonly #deadlines: Deadlines;
  readonly #reads: RemoteReads;
  readonly #hosted: HostedGets;
  readonly #feeds = new WatchFeeds();
  readonly #session: RemoteSession;
  readonly #proposer: Proposer;
  readonly #queue: WriteQueue;
  readonly #reopening: ReopenQueue;
  /** The newest revision that this client has been shown: no member may show it an older state. */
  #revision = 0;
  /** The epoch of the history in which a write that refers to leases or revisions was issued. */
  readonly #issuedIn = new WeakMap<WriteRequest, number>();
  #leases: HeldLeases | undefined;
  /** Under way. */
  #writes = 0;
  #writesIssued = 0;
  #streams = 0;
  /** To be called when none is under way any more. */
  #written: (() => void) | undefined;

  constructor(ports: ClientPorts, options: PoolOptions & Pick<WriteQueueOptions, 'patient'>) {
    const { clock, scheduler, random } = ports;
    this.#ports = ports;
    this.#requestTimeoutMs = options.requestTimeoutMs;
    this.#deadlines = new Deadlines(clock, true);
    this.pool = new MemberPool(ports, options, this.#deadlines);
    this.#reads = new RemoteReads(this.pool, ports, this.#deadlines, options.requestTimeoutMs, (at) => this.#shown(at));
    this.#hosted = new HostedGets(clock);
    this.management = new RemoteManagement((...call) => this.#reads.read(...call), this.pool.history);
    const session = (this.#session = new RemoteSession(this.pool, ports, (ask) => this.#recall(ask)));
    const { requestTimeoutMs, patient } = options;
    this[channelSourceSymbol] = new RemoteChannels({
      pool: this.pool,
      ports,
      reads: this.#reads,
      timeoutMs: requestTimeoutMs,
      patient,
      revision: () => this.#revision,
    });
    const common = { clock, requestTimeoutMs, patient, leaderKnown: () => this.#leaderKnown };
    this.#proposer = new Proposer({
      ...common,
      replica: session,
      sentBytesMax,
      random: { nextInt: (n) => Math.floor(random() * n) },
      submit: (commands, traces) => session.submit(commands, traces),
      later: (submit) => void Promise.resolve().then(submit),
      whyPaused: () => this.pool.refusal,
      errorOf: (sequence, code) => session.errorOf(sequence, code),
    });
    session.follow(this.#proposer);
    this.#queue = new WriteQueue({
      ...common,
      turns: scheduler,
      featureLevel: () => this.pool.report?.featureLevel ?? firstFeatureLevel,
      // Every client may make this linearizable read, because no lease has the id 0.
      catchUp: () => this.#reads.read('a write', {}, (engine, left) => engine.lease({ id: 0 }, left)),
      whyRefuse: (request) => this.#whyOutdated(request) ?? this.pool.refusal ?? this.#proposer.whyFull(request),
      take: (request, control) => this.#proposer.write(request, control),
    });
    const writes = () => ({ issued: this.#writesIssued, settled: this.#writesIssued - this.#writes });
    this.#reopening = new ReopenQueue(this.pool, this.#deadlines, () => this.#reads.pause(0, undefined), writes);
    this.pool.history.onReplaced(() => this.#replaced());
  }

  /** Reports these leases as lost when the cluster's history is replaced, and stays connected to find that out. */
  trackLeases(leases: HeldLeases): void {
    this.#leases = leases;
    this.pool.holdWhile(() => leases.holding);
  }

  async write(request: WriteRequest, control: CallControl): Promise<WriteResult> {
    this.pool.enter('call');
    this.#writes++;
    this.#writesIssued++;
    if (isHistoryBound(request)) this.#issuedIn.set(request, this.pool.history.epoch);
    // The queue may need a member's feature level before the session connects. It also reports a failure.
    if (levelOf(request) > firstFeatureLevel) this.pool.link('a write', control).catch(() => {});
    try {
      const result = await this.#queue.write(request, control);
      this.#shown(result.revision);
      if (request.kind === 'compact' && request.physical === true) await this.#deleted(request.revision, control);
      return result;
    } catch (error) {
      this.#shown(this.#session.refusedAt);
      throw this.#session.why(error);
    } finally {
      this.pool.leave('call');
      if (--this.#writes === 0) this.#written?.();
    }
  }

  get(request: GetRequest, control: CallControl): Promise<{ readonly revision: number; readonly entry?: RawEntry }> {
    return this.#state(
      'a get',
      request,
      control,
      (engine, left) => engine.get(this.#after(request), left),
      // It must not return a write's value before that write has returned.
      (link, left) => (this.#writes > 0 ? undefined : this.#hosted.get(link, this.#after(request), control, left)),
    );
  }

  range(request: RangeRequest, control: CallControl): Promise<{ readonly revision: number } & RawRange> {
    return this.#state('a range', request, control, (engine, left) => engine.range(this.#after(request), left));
  }

  versions({ epoch: earlier, ...request }: VersionsRequest, control: CallControl): Promise<VersionsPage> {
    return this.#state('a history read', request, control, async (engine, left) => {
      const { epoch } = this.pool.history;
      if (earlier !== undefined && earlier !== epoch) throw this.pool.history.streamError(request.minRevision!);
      return { epoch, ...(await engine.versions(this.#after(request), left)) };
    });
  }

  iterate(request: IterateRequest): EngineStream<RawEntry> {
    const timeoutMs = this.#requestTimeoutMs;
    const stream = this.#used('call', () => new ResumingIterate(this.#hostOf(timeoutMs), request));
    let begun = false;
    // The member would wait for a quorum with its own timeout. The caller closes a stream that has failed.
    const first = (): Promise<readonly RawEntry[] | undefined> => {
      begun = true;
      return this.#deadlines
        .race('an iterate', {}, timeoutMs, () => stream.next())
        .catch((error: unknown) => {
          if (!hasCode(error, 'ERR_TIMEOUT') || this.#leaderKnown) throw error;
          const message = `no leader within ${timeoutMs} ms`;
          throw withCause(this.pool.outage ?? new CoterieError('ERR_NO_LEADER', { message }), this.pool);
        });
    };
    return { next: () => (begun ? stream.next() : first()), close: () => stream.close() };
  }

  watch(request: WatchRequest): EngineStream<RawBatch> {
    // A watch outlives any outage.
    return this.#used('watch', () => this.#feeds.add(request, openWatch(this.#hostOf(0), request)));
  }

  lease(request: { readonly id: number }, control: CallControl): ReturnType<KvEngine['lease']> {
    return this.#reads.read('a lease', control, (engine, left) => this.#noted(engine, engine.lease(request, left)));
  }

  leases(request: LeasesRequest | null): EngineStream<RawLease> {
    let asked = false;
    const closed = new AbortController();
    const control = { timeoutMs: request?.timeoutMs, signal: closed.signal };
    return {
      next: async () => {
        if (asked || closed.signal.aborted) return undefined;
        asked = true;
        // All at once: a list of two members would have leases twice, or not at all.
        const read = this.#reads.read('leases', control, async (engine, { timeoutMs = 0 }) =>
          this.#noted(engine, readAll(engine.leases({ timeoutMs }))),
        );
        return read.catch((error: unknown) => {
          if (closed.signal.aborted) return undefined;
          throw error;
        });
      },
      close: () => closed.abort(),
    };
  }

  subscribers(request: SubscribersRequest, control: CallControl): Promise<readonly RawChannelCount[]> {
    return this.#reads.read('subscribers', control, (engine, left) => engine.subscribers(request, left));
  }

  /** What the member at the other end says of itself. */
  status(control: CallControl): Promise<Readonly<Record<string, unknown>>> {
    return this.#reads.read('a status', control, (engine, left) => engine.status(null, left));
  }

  /** Ends the session behind the last write, within this time, and leaves every member. */
  async close(timeoutMs: number): Promise<void> {
    const untilMs = this.#ports.clock.now() + timeoutMs;
    const isServed = (): boolean => (this.pool.report?.featureLevel ?? 0) >= lowestServedLevel;
    this.#queue.flush(this.#proposer);
    // What waits in the line, or for the first report of a member, is not in the session yet.
    if (this.#writes > 0 && (this.#queue.size > 0 || !isServed()))
      await this.#deadlines.within(new Promise<void>((resolve) => (this.#written = resolve)), timeoutMs);
    // Without a member that serves, the session is left to expire.
    if (isServed() && (this.#proposer.session !== 0 || this.#proposer.open > 0))
      await this.#deadlines.within(this.#proposer.end(), Math.max(1, untilMs - this.#ports.clock.now()));
    this.#queue.close(closedError());
    this.#proposer.close(closedError());
    this.pool.close();
    this.#deadlines.close(closedError());
  }

  get #leaderKnown(): boolean {
    return this.pool.current !== undefined && this.pool.report?.leader !== undefined;
  }

  async #deleted(revision: number, control: CallControl): Promise<void> {
    try {
      await this.#reads.read('the deletion', control, (engine, left) => engine.deleteCompacted({ revision }, left));
    } catch (error) {
      if (!(error instanceof CoterieError)) throw error;
      throw new CoterieError(error.code, { message: error.message, cause: error, outcome: 'applied' });
    }
  }

  // ----------------------------------------------------------------------------------------------------------- history

  /** Drops everything that came from the old history. Streams find out when they are opened again. */
  #replaced(): void {
    this.#ports.logger.warn(
      { warning: 'FAULT', remedy: 'Acquire them again and reload your state, or restart this process' },
      `${replacedText}: all leases and locks of this client are lost, and its watches end`,
    );
    this.#revision = 0;
    this.#session.forget();
    this.#proposer.abandonSession((request, sent) =>
      sent || isHistoryBound(request) ? outdatedError(sent ? 'unknown' : 'not-applied') : undefined,
    );
    // Last: this runs the application's listeners, which may issue new calls.
    this.#leases?.invalidate(replacedText);
  }

  #whyOutdated(request: WriteRequest): CoterieError | undefined {
    const { epoch } = this.pool.history;
    return (this.#issuedIn.get(request) ?? epoch) === epoch ? undefined : outdatedError('not-applied');
  }

  /** Only the history that applied a write can reconstruct its result. */
  #recall(ask: (engine: MemberEngine, control: CallControl) => Promise<WriteResult>): Promise<WriteResult> {
    const { epoch } = this.pool.history;
    return this.#reads.read('a result', {}, (engine, control) =>
      epoch === this.pool.history.epoch
        ? ask(engine, control)
        : Promise.reject(new CoterieError('ERR_RESULT_GONE', { message: replacedText })),
    );
  }

  // ------------------------------------------------------------------------------------------------------------- reads

  async #state<T extends { readonly revision: number }>(
    what: string,
    { consistency, revision }: ReadRequest,
    control: CallControl,
    ask: Ask<T>,
    askHost?: AskHost<T>,
  ): Promise<T> {
    const before = this.#revision;
    const answer = await this.#reads.read(what, control, ask, askHost);
    // The members' disks were put back to an earlier copy. What was seen before is no measure of what comes.
    if (consistency === 'linearizable' && revision === undefined && answer.revision < before)
      this.#revision = answer.revision;
    return answer;
  }

  /** A member that is behind waits until it has applied what this client has seen. */
  #after<R extends ReadRequest>(request: R): R {
    if (request.consistency === 'linearizable') return request;
    const seen = Math.min(this.#revision, request.revision ?? Infinity);
    // The spread comes last: V8 creates a new hidden class whenever a literal adds to a leading spread.
    const after = { minRevision: 0, ...request };
    after.minRevision = Math.max(request.minRevision ?? 0, seen);
    return after;
  }

  /** For an answer that reveals state but names no revision: the member's current revision covers it. */
  async #noted<T>(engine: MemberEngine, answer: Promise<T>): Promise<T> {
    const value = await answer;
    this.#shown(await currentRevision(engine));
    return value;
  }

  #shown(revision: number): void {
    if (revision > this.#revision) this.#revision = revision;
    if (this.pool.history.known) this.pool.history.saw(revision);
  }

  // ----------------------------------------------------------------------------------------------------------- streams

  /** The host of one stream. @param timeoutMs how long it waits for a member that answers; 0: without limit */
  #hostOf(timeoutMs: number): StreamHost {
    const { history } = this.pool;
    const { clock } = this.#ports;
    let { epoch } = history;
    /** Members that refused the stream since it last delivered, and when the first one did. */
    let refusals = 0;
    let refusedSinceMs = 0;
    return {
      open: async (what, open, signal) => {
        // Without an await if possible, so that a watch is sent before the caller's next write.
        const link = this.pool.current ?? (await this.pool.link(what, { timeoutMs, signal }));
        return open(link.engine);
      },
      rebase: (reached) => {
        if (epoch === history.epoch) return false;
        // Revision 1 is the empty store, with which every history starts.
        if (reached !== undefined && reached > 1) throw history.streamError(reached);
        epoch = history.epoch;
        return true;
      },
      again: async (error, signal, established) => {
        if (this.pool.closed || !(error instanceof CoterieError)) throw error;
        if (isGone(error)) return timeoutMs === 0 ? this.#reopening.wait(signal) : this.#reads.pause(0, signal);
        if (refusals++ === 0) refusedSinceMs = clock.now();
        const refusedMs = clock.now() - refusedSinceMs;
        // A member without capacity may refuse a new watch, as a peer does, but must not end one that moves to it.
        const full = error.code === 'ERR_OVERLOADED' && (established || refusals < overloadedTries);
        const passes = full || unfitCodes.includes(error.code) || outageCodes.includes(error.code);
        if (!passes || (timeoutMs > 0 && refusedMs >= timeoutMs)) throw error;
        return this.#reads.pause(refusals, signal);
      },
      shown: (revision) => {
        refusals = 0;
        if (epoch === history.epoch) this.#shown(revision);
      },
      epoch: () => epoch,
      now: () => ({
        revision: Math.max(this.#revision, history.revision),
        firstRevision: history.firstRevision,
        compactRevision: history.compactRevision,
        writes: this.#writesIssued,
        redials: this.pool.redials,
        engine: this.pool.current?.engine,
      }),
    };
  }

  /** The connection is needed for as long as somebody reads. */
  #used<T>(use: Use, begin: () => EngineStream<T>): EngineStream<T> {
    if (this.#streams >= streamsMax)
      throw new CoterieError('ERR_OVERLOADED', { message: `${streamsMax} watches and iterations are open already` });
    const stream = begin();
    this.pool.enter(use);
    this.#streams++;
    let open = true;
    const end = (): void => {
      if (!open) return;
      open = false;
      this.#streams--;
      this.pool.leave(use);
    };
    return {
      next: () => {
        const page = stream.next();
        page.then((items) => items ?? end(), end);
        return page;
      },
      close: () => {
        end();
        stream.close();
      },
    };
  }
}
