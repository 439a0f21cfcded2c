import { CoterieError } from '@coterie/errors';
import { onceAborted, type CallControl, type EngineStream, type KvEngine } from '@coterie/kv';
import type { Operation, WriteRequest } from '@coterie/kv/commands';
import type { VirtualTime } from '@coterie/raft/testing';

export const requestTimeoutMs = 1_000;
const latencyMs = 2;
const lateMs = 700;

/** What can happen to a single call. */
export type Fate = 'refused' | 'unknown' | 'late';
/** What affects all calls while it lasts. */
export type Condition = 'ERR_NO_SPACE' | 'ERR_PERMISSION' | 'no renewals' | 'outage' | 'stalled watches';

const failure = (code: CoterieError['code'], outcome: 'not-applied' | 'unknown' = 'not-applied') =>
  new CoterieError(code, { message: 'injected', outcome, compactRevision: 0 });

function addsBytes(request: WriteRequest | Operation | undefined): boolean {
  if (request?.kind === 'txn') return [...request.success, ...request.failure].some(addsBytes);
  return request?.kind === 'put' || request?.kind === 'add' || request?.kind === 'grantLease';
}

/**
 * One process's connection to the store. Like a real one, it has latency and timeouts, and keeps its writes in order.
 */
export class FaultyConnection {
  readonly engine: KvEngine;
  /** Called as each call is sent, except for the periodic renewals. */
  onCall: (what: string) => Fate | undefined = () => undefined;
  condition: Condition | undefined;
  /** The calls that a lasting error has refused. */
  refusals = 0;
  /** Each ends its watch with an error. */
  readonly watches = new Set<(error: Error) => void>();
  readonly #time: VirtualTime;
  readonly #pending = new Set<(code: CoterieError['code']) => void>();
  #blocked: (() => void)[] = [];
  #closed = false;

  constructor(store: KvEngine, time: VirtualTime) {
    this.#time = time;
    this.engine = {
      write: (request, control) => this.#call(request.kind, control, () => store.write(request, {}), request),
      get: (request, control) => this.#call('get', control, () => store.get(request, {})),
      range: (request, control) => this.#call('range', control, () => store.range(request, {})),
      lease: (request, control) => this.#call('lease', control, () => store.lease(request, {})),
      leases: (request) => store.leases(request),
      iterate: (request) => {
        const stream = store.iterate(request);
        return { next: () => this.#call('iterate', {}, () => stream.next()), close: () => stream.close() };
      },
      watch: (request) => this.#watch(store.watch(request)),
      // A handle keeps its feed until it closes, so that is no leak of a recipe.
      channelFeed: (...args) => this.#watch(store.channelFeed!(...args), new Set()),
      channelSend: (piece, control) => this.#call('channelSend', control, () => store.channelSend!(piece, {})),
      subscribers: (request, control) => this.#call('subscribers', control, () => store.subscribers!(request, {})),
    };
  }

  heal(): void {
    if (this.condition === 'stalled watches') for (const end of this.watches) end(failure('ERR_COMPACTED'));
    this.condition = undefined;
    for (const resume of this.#blocked.splice(0)) resume();
  }

  /** Completes the writes that are on their way. */
  async close(): Promise<void> {
    this.#closed = true;
    await new Promise<void>((resolve) => this.#time.schedule(3 * latencyMs, resolve));
    for (const end of this.#pending) end('ERR_CLOSED');
  }

  #travel(ms: number, arrive: () => void, blockedBy: Condition = 'outage'): void {
    this.#time.schedule(ms, () => {
      if (this.condition === 'outage' || this.condition === blockedBy) this.#blocked.push(arrive);
      else arrive();
    });
  }

  #refusalOf(write: WriteRequest | undefined): Error | undefined {
    const { condition } = this;
    if (write?.kind === 'renewLeases') return condition === 'no renewals' ? failure('ERR_TIMEOUT') : undefined;
    if (condition !== 'ERR_PERMISSION' && !(condition === 'ERR_NO_SPACE' && addsBytes(write))) return undefined;
    this.refusals++;
    return failure(condition);
  }

  #call<T>(what: string, control: CallControl, run: () => Promise<T>, write?: WriteRequest): Promise<T> {
    const { signal, timeoutMs = requestTimeoutMs } = control;
    if (this.#closed || signal?.aborted) return Promise.reject(failure(this.#closed ? 'ERR_CLOSED' : 'ERR_ABORTED'));
    const fate = what === 'renewLeases' ? undefined : this.onCall(what);
    const refusal = fate === 'refused' ? failure('ERR_NO_LEADER') : this.#refusalOf(write);
    let end!: (code: CoterieError['code']) => void;
    const result = new Promise<T>((resolve, reject) => {
      // A write whose caller has given up is still applied.
      end = (code) => this.#pending.has(end) && reject(failure(code, write && 'unknown'));
      this.#travel(latencyMs, () => {
        const answer = refusal === undefined ? run() : Promise.reject(refusal);
        const deliver = () => (fate === 'unknown' ? end('ERR_TIMEOUT') : resolve(answer));
        const reply = () => this.#travel(fate === 'late' ? lateMs : latencyMs, deliver);
        answer.then(reply, reply);
      });
    });
    this.#pending.add(end);
    if (timeoutMs > 0 && timeoutMs < Infinity) this.#time.schedule(timeoutMs, () => end('ERR_TIMEOUT'));
    const unlisten = signal && onceAborted(signal, () => end('ERR_ABORTED'));
    return result.finally(() => {
      this.#pending.delete(end);
      unlisten?.();
    });
  }

  #watch<T>(stream: EngineStream<T>, open = this.watches): EngineStream<T> {
    let end!: (error?: Error) => void;
    const ended = new Promise<undefined>(
      (resolve, reject) => (end = (error) => (error ? reject(error) : resolve(error))),
    );
    const pull = async () => {
      const page = await stream.next();
      await new Promise<void>((resolve) => this.#travel(latencyMs, resolve, 'stalled watches'));
      return page;
    };
    let pulls = 0;
    open.add(end);
    return {
      next: () => Promise.race([ended, pulls++ > 0 ? pull() : this.#call('watch', { timeoutMs: 0 }, pull)]),
      close: () => {
        open.delete(end);
        stream.close();
        end();
      },
    };
  }
}
