import type { RawBatch } from '@coterie/kv';
import type { KeyRange } from '@coterie/kv/commands';
import type { Position } from '@coterie/peer/gateway';
import { clearInterval, clearTimeout, setInterval, setTimeout } from '@coterie/system';
import { hasCode } from '@coterie/errors';
import { defaultControl, type Call, type MessageStream } from '../call.js';
import type { EtcdLimits } from '../options.js';
import { rangeOf } from '../wire/messages.js';
import {
  headerOf,
  numberOf,
  type Header,
  type Int64,
  type WatchCreateRequest,
  type WatchRequest,
} from '../wire/messages.js';
import { gatewayError, statusOf } from '../wire/status.js';
import { fragmentsOf, groupBytes } from './watch-responses.js';
import { Watcher } from './watcher.js';

/** The id in a refusal, and in progress that applies to the whole stream. */
const noWatchId = -1;
const [noPut, noDelete] = [0, 1];
/** How soon a progress request is repeated while a watch has not caught up. */
const progressRetryMs = 50;
/** How many compacted watches of a stream can still be canceled. */
const compactedMax = 1_000;

/** The objects of an idle watch, here and in the engine. */
const watchBytes = 4 << 10;

/** One `Watch` call, which carries any number of watches. */
export class WatchStream {
  readonly #limits: EtcdLimits;
  /** The most watches of a named account. */
  readonly #accountWatches: number;
  readonly #stream: MessageStream<WatchRequest>;
  readonly #call: Call;
  /** By the client's id in decimal. */
  readonly #watchers = new Map<string, Watcher>();
  /** Watches that a compaction has ended. etcd still confirms their cancellation, and clients wait for that. */
  readonly #compacted = new Set<string>();
  #nextId = 0;
  #position!: Position;
  /** Requests and periodic progress are handled one at a time, so the set of watches is stable during each. */
  #turn: Promise<unknown> = Promise.resolve();
  #progressRetry: NodeJS.Timeout | undefined;
  #notifying = false;
  #fail: (error: unknown) => void = () => undefined;

  constructor(limits: EtcdLimits, accountWatches: number, stream: MessageStream<WatchRequest>, call: Call) {
    this.#limits = limits;
    this.#accountWatches = accountWatches;
    this.#stream = stream;
    this.#call = call;
  }

  /** Serves until the call ends. A client that has sent its last request still receives events. */
  async run(): Promise<void> {
    const timer = setInterval(() => this.#onInterval(), this.#limits.progressIntervalMs);
    try {
      await new Promise<void>((resolve, reject) => {
        this.#fail = reject;
        this.#stream.signal.addEventListener('abort', () => resolve());
        this.#readRequests().catch(reject);
      });
    } finally {
      clearInterval(timer);
      clearTimeout(this.#progressRetry);
      for (const watcher of this.#watchers.values()) this.#remove(watcher);
    }
  }

  async #readRequests(): Promise<void> {
    for await (const { create_request, cancel_request, progress_request } of this.#stream.requests) {
      if (create_request) await this.#inTurn(() => this.#create(create_request));
      else if (cancel_request) await this.#inTurn(() => this.#cancel(cancel_request.watch_id));
      else if (progress_request) await this.#inTurn(() => this.#reportProgress());
    }
  }

  /** Never rejects: a failure ends the stream. */
  #inTurn(work: () => Promise<void>): Promise<unknown> {
    this.#turn = this.#turn.then(() => (this.#stream.signal.aborted ? undefined : work())).catch(this.#fail);
    return this.#turn;
  }

  async #refresh(): Promise<number> {
    this.#position = await this.#call.engine.position({ consistency: 'serializable' }, defaultControl);
    return this.#position.revision;
  }

  #header(revision: number): Header {
    const term = Math.max(this.#position.term, this.#call.peer.status().term);
    return { ...headerOf(this.#position, revision), raft_term: term };
  }

  #send(revision: number, watch_id: Int64, body: object): Promise<void> {
    return this.#stream.send({ header: this.#header(revision), watch_id, ...body });
  }

  #sendEvents(watch_id: Int64, group: readonly RawBatch[], fragment: boolean): Promise<void> {
    const header = this.#header(group.at(-1)!.revision);
    return this.#stream.send({
      // Base64 and the names of JSON fields add up to a half.
      bytes: groupBytes(group) * 1.5,
      *build() {
        for (const body of fragmentsOf(group, fragment)) yield { header, watch_id, ...body };
      },
    });
  }

  async #create(request: WatchCreateRequest): Promise<void> {
    const revision = await this.#refresh();
    const refuse = (cancel_reason: string): Promise<void> =>
      this.#send(revision, noWatchId, { created: true, canceled: true, cancel_reason });
    const range = rangeOf(request.key.length === 0 ? { key: Buffer.of(0), range_end: request.range_end } : request);
    const refusal = this.#whyRefuse(request, range);
    if (refusal !== undefined) return refuse(refusal);
    const watcher = this.#open(request, range, numberOf(request.start_revision) || revision + 1);
    try {
      const first = await watcher.batches.next();
      await this.#send(revision, watcher.parts.id, { created: true });
      watcher.run(first ?? []).catch((error: unknown) => this.#onWatchError(watcher, error));
    } catch (error) {
      this.#remove(watcher);
      if (!hasCode(error, 'ERR_OVERLOADED')) throw error;
      await refuse(`coterie: ${error.message}`);
    }
    // The call may have ended before the watch was registered.
    if (this.#stream.signal.aborted) this.#remove(watcher);
  }

  /** Returns etcd's reason for not creating the watch. Otherwise holds its memory. */
  #whyRefuse(request: WatchCreateRequest, range: KeyRange): string | undefined {
    try {
      this.#call.user().rights?.check([{ role: 'read', range }]);
    } catch (error) {
      // Clients parse this form, and authenticate again if it names an invalid token.
      const { status, message } = statusOf(error);
      return `rpc error: code = ${status} desc = ${message}`;
    }
    const { watches } = this.#limits;
    if (range.end === range.start) return 'mvcc: watcher range is empty';
    if (numberOf(request.start_revision) < 0) return 'etcdserver: mvcc: required revision has been compacted';
    if (numberOf(request.watch_id) !== 0 && this.#isTaken(request.watch_id))
      return 'mvcc: duplicate watch ID provided on the WatchStream';
    if (this.#call.connection.watches >= watches)
      return `coterie: the connection has ${watches} watches (limit watches)`;
    if (this.#call.user().rights !== undefined && this.#call.memory.account.watches >= this.#accountWatches)
      return `coterie: the account has its share of ${this.#accountWatches} watches (limit watches)`;
    try {
      this.#call.memory.hold(heldBytesOf(range), watchBytes);
    } catch (error) {
      return statusOf(error).message;
    }
    return undefined;
  }

  #isTaken(id: Int64): boolean {
    return this.#watchers.has(id.toString()) || this.#compacted.has(id.toString());
  }

  #open(request: WatchCreateRequest, range: KeyRange, fromRevision: number): Watcher {
    let id = request.watch_id;
    if (numberOf(id) === 0) {
      do id = this.#nextId++;
      while (this.#isTaken(id));
    }
    const [puts, deletes] = [!request.filters.includes(noPut), !request.filters.includes(noDelete)];
    // The request itself would keep the buffer alive in which it arrived.
    const { fragment, progress_notify, prev_kv: prev } = request;
    const only = puts && deletes ? undefined : ({ only: puts ? 'put' : 'delete' } as const);
    const shape = { ranges: [range], prev, initial: false, progress: false, overflow: 'resume', ...only } as const;
    const watcher = new Watcher({
      id,
      fromRevision,
      notifiesProgress: progress_notify,
      muted: !puts && !deletes,
      memory: this.#call.memory,
      heldBytes: heldBytesOf(range),
      open: (engineId, revision) => this.#call.engine.watch({ ...shape, id: engineId, fromRevision: revision }),
      send: (group) => this.#sendEvents(id, group, fragment),
    });
    this.#watchers.set(id.toString(), watcher);
    this.#call.connection.watches++;
    this.#call.memory.account.watches++;
    return watcher;
  }

  #remove(watcher: Watcher): void {
    if (watcher.closed) return;
    watcher.close();
    this.#watchers.delete(watcher.parts.id.toString());
    this.#call.connection.watches--;
    this.#call.memory.account.watches--;
    this.#call.memory.add(-watcher.parts.heldBytes);
  }

  #onWatchError(watcher: Watcher, error: unknown): void {
    if (watcher.closed) return;
    if (!hasCode(error, 'ERR_COMPACTED')) {
      // Reopening can meet the engine's limit of watches. Clients resume only after Unavailable.
      this.#fail(hasCode(error, 'ERR_OVERLOADED') ? gatewayError('Unavailable', error.message) : error);
      return;
    }
    const { id } = watcher.parts;
    this.#remove(watcher);
    this.#compacted.add(id.toString());
    if (this.#compacted.size > compactedMax) this.#compacted.delete(this.#compacted.values().next().value!);
    // As in etcd, the header has no revision: a client must not resume from it.
    void this.#send(0, id, { canceled: true, compact_revision: error.compactRevision });
  }

  async #cancel(id: Int64): Promise<void> {
    const watcher = this.#watchers.get(id.toString());
    if (watcher !== undefined) this.#remove(watcher);
    else if (!this.#compacted.delete(id.toString())) return;
    await this.#send(await this.#refresh(), id, { canceled: true });
  }

  /** Answers a progress request once every watch has caught up. */
  async #reportProgress(): Promise<void> {
    this.#call.user();
    clearTimeout(this.#progressRetry);
    const watchers = [...this.#watchers.values()];
    await this.#whilePaused(watchers, true, (paused, revision) => {
      if (paused.length < watchers.length)
        this.#progressRetry = setTimeout(() => void this.#inTurn(() => this.#reportProgress()), progressRetryMs);
      else if (paused.every((watcher) => hasStarted(watcher, revision))) void this.#send(revision, noWatchId, {});
    });
    // A client that only asks must still be slowed down by its own unread responses.
    await this.#stream.send();
  }

  #onInterval(): void {
    if (this.#notifying) return;
    this.#notifying = true;
    void this.#inTurn(async () => {
      const watchers = [...this.#watchers.values()];
      const due = watchers.filter(({ quiet, parts }) => quiet && parts.notifiesProgress);
      for (const watcher of watchers) watcher.quiet = true;
      if (due.length > 0) {
        await this.#whilePaused(due, false, (paused, revision) => {
          for (const watcher of paused)
            if (!watcher.closed && hasStarted(watcher, revision)) void this.#send(revision, watcher.parts.id, {});
        });
      }
      await this.#stream.send();
      this.#notifying = false;
    });
  }

  /**
   * Pauses the watches that have caught up at one revision, and calls `report` while they are paused. They have then
   * sent every event up to that revision and no later one. A client resumes after the reported revision, so it would
   * otherwise miss or repeat events.
   */
  async #whilePaused(
    watchers: readonly Watcher[],
    all: boolean,
    report: (paused: readonly Watcher[], revision: number) => void,
  ): Promise<void> {
    const pauses = new Map(watchers.map((watcher) => [watcher.engineId, { watcher, ...watcher.pauseAtProgress() }]));
    try {
      const request = { watches: [...pauses.keys()], all };
      const { result, position } = await this.#call.engine.requestProgress(request, defaultControl);
      const marked = result.map((id) => pauses.get(id)!);
      const caughtUp = await Promise.all(marked.map(({ reached }) => reached));
      this.#position = position;
      if (!this.#stream.signal.aborted)
        report(
          marked.filter((_, at) => caughtUp[at]).map(({ watcher }) => watcher),
          position.revision,
        );
    } finally {
      for (const { resume } of pauses.values()) resume();
    }
  }
}

function heldBytesOf({ start, end = '' }: KeyRange): number {
  return watchBytes + start.length + end.length;
}

/** Progress before its start would make a watch resume too early. */
function hasStarted({ parts }: Watcher, revision: number): boolean {
  return parts.fromRevision <= revision + 1;
}
