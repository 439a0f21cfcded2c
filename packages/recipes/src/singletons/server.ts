import {
  callChannel,
  handedOverTrace,
  onceAborted,
  op as nested,
  traceCall,
  type AnyKv,
  type CallOptions,
  type Entry,
  type TraceContext,
} from '@coterie/kv';
import type { Lead } from '../elections/lead.js';
import { follow, type Change } from '../kernel/follow.js';
import { retry } from '../kernel/retry.js';
import { TransientContext } from '../kernel/system-context.js';
import { briefly, isClosing, TaskScope, unlessClosing } from '../kernel/task-scope.js';
import { answerOf, argsBytes, type Answer } from './answer.js';
import { methodOf } from './methods.js';
import { keysOf, leaderLost, type CallRecord, type Request, type Service } from './service.js';

/** The most remote calls that a leader runs at once. Further ones wait in order. */
const servedAtOnce = 100;
/** The most remote calls that may wait, from all callers together. */
const queuedMax = 10_000;
/** The limit of their arguments as JSON, which wait in memory. */
const queuedBytesMax = 64 * 1024 * 1024;

/** A remote call that waits or runs here. */
interface Known {
  /** The revision of its request. */
  readonly revision: number;
  /** Aborts when its caller stops waiting. */
  readonly gone: AbortController;
}

/** A call that waits to be run. */
interface Queued {
  readonly entry: Entry<string, Request>;
  readonly bytes: number;
}

/** Runs the calls of a service during one leadership. */
export class Server<T extends AnyKv> {
  readonly #service: Service;
  readonly #lead: Lead<T>;
  readonly #methods: object;
  /** By id. */
  readonly #calls = new Map<string, Known>();
  #queue: Queued[] = [];
  #queuedBytes = 0;
  #running = 0;
  readonly #work = new Set<Promise<unknown>>();
  /** The part of the work that is the application's code. */
  readonly #answering = new Set<Promise<unknown>>();
  /** Called and cleared when a method begins. */
  #onMethod: (() => void) | undefined;
  #watching = new AbortController();
  #progress: (() => void) | undefined;

  constructor(service: Service, lead: Lead<T>, methods: object) {
    this.#service = service;
    this.#lead = lead;
    this.#methods = methods;
  }

  /** Resolves when the leadership is ending and no call is running. */
  async serve(): Promise<void> {
    const [{ kv, prefix, sessions, logger, name }, { signal }] = [this.#service, this.#lead];
    const loop = { clock: sessions.clock, logger, signal, what: `${name}: serving a call` };
    const unlisten = onceAborted(signal, () => this.#watching.abort());
    await retry(loop, async (progress) => {
      const { signal: watching } = (this.#watching = new AbortController());
      this.#progress = progress;
      for await (const change of follow(kv, () => [{ prefix }], { ...loop, signal: watching })) this.#onChange(change);
      watching.throwIfAborted();
    });
    unlisten();
    // The hooks of a closing store wait for this, so writes that find no quorum are left behind.
    await this.#untilRecorded();
    // A call whose claim is answered later must be handed back before the session ends.
    if (isClosing(kv)) new TaskScope(() => Promise.allSettled(this.#work)).closeWith(kv, 'resources');
  }

  /** A call that is claimed meanwhile interrupts the brief wait, because its method's time is not the store's. */
  async #untilRecorded(): Promise<void> {
    const { kv, sessions } = this.#service;
    do {
      await unlessClosing(kv, Promise.allSettled(this.#work));
      while (this.#answering.size > 0) await Promise.allSettled(this.#answering);
      const begun = new Promise<void>((resolve) => (this.#onMethod = resolve));
      await briefly(kv, sessions.clock, Promise.race([Promise.allSettled(this.#work), begun]));
    } while (this.#onMethod === undefined);
  }

  #onChange({ isWhole, events, revision }: Change<CallRecord>): void {
    const ids = new Set<string>();
    for (const event of events) {
      const { key } = event.entry;
      if (!key.endsWith('/request')) continue;
      const id = this.#idOf(key);
      ids.add(id);
      if (event.type === 'delete') this.#calls.get(id)?.gone.abort();
      else if (!this.#calls.has(id)) this.#enter(id, event.entry as Entry<string, Request>);
    }
    if (isWhole) {
      // The initial state comes in the order of keys.
      this.#queue.sort((a, b) => a.entry.createRevision - b.entry.createRevision);
      // Aborts the calls whose caller gave up while no watch was running.
      for (const [id, known] of this.#calls) if (known.revision <= revision && !ids.has(id)) known.gone.abort();
    }
    this.#next();
  }

  #enter(id: string, entry: Entry<string, Request>): void {
    if (entry.value.begun !== undefined) return;
    this.#calls.set(id, { revision: entry.modRevision, gone: new AbortController() });
    const bytes = argsBytes(entry.value.args);
    const fits = this.#queue.length < queuedMax && this.#queuedBytes + bytes <= queuedBytesMax;
    if (!fits) {
      this.#track(id, this.#refuse(id, entry));
      return;
    }
    this.#queue.push({ entry, bytes });
    this.#queuedBytes += bytes;
  }

  #idOf(key: string): string {
    return key.slice(this.#service.prefix.length, -'/request'.length);
  }

  #next(): void {
    while (this.#running < servedAtOnce && this.#queue.length > 0 && !this.#lead.signal.aborted) {
      const { entry, bytes } = this.#queue.shift()!;
      this.#queuedBytes -= bytes;
      const id = this.#idOf(entry.key);
      this.#running++;
      const work = this.#run(id, entry, this.#calls.get(id)!.gone).finally(() => this.#running--);
      this.#track(id, work);
    }
  }

  #track(id: string, work: Promise<void>): void {
    // A new watch finds the requests that still exist.
    const handled = work.then(this.#progress, (error: unknown) => this.#watching.abort(error));
    const ended = handled.finally(() => {
      this.#calls.delete(id);
      this.#next();
    });
    this.#during(ended);
  }

  #during(work: Promise<unknown>): void {
    const ended = work.finally(() => this.#work.delete(ended));
    this.#work.add(ended);
    ended.catch(() => undefined);
  }

  /** A leader's writes need no timeout, because its fence decides whether they apply. They end with its session. */
  get #whileHeld(): CallOptions {
    return { timeoutMs: Infinity, signal: this.#service.sessions.current?.lease.signal };
  }

  /** Answers that the queue is full. */
  async #refuse(id: string, { key, modRevision }: Entry<string, Request>): Promise<void> {
    const { op, cmp } = this.#service.kv;
    const { answer } = keysOf(this.#service, id);
    const outcome = { what: 'overloaded', waiting: this.#queue.length } as const;
    await this.#service.kv.txn(
      {
        compare: [this.#lead.cmp(), cmp.modRevision(key, '==', modRevision)],
        success: [op.delete(key), op.put(answer, outcome, { lease: callerOf(id) })],
      },
      this.#whileHeld,
    );
  }

  /** Runs one remote call. */
  async #run(id: string, { key, value, modRevision }: Entry<string, Request>, gone: AbortController): Promise<void> {
    const { kv, sessions } = this.#service;
    const { op, cmp } = kv;
    const { serving, answer } = keysOf(this.#service, id);
    const { method, args, by } = value;
    const lease = sessions.current?.lease;
    if (gone.signal.aborted || lease === undefined) return;
    try {
      const begun = await kv.txn(
        {
          compare: [this.#lead.cmp(), cmp.modRevision(key, '==', modRevision)],
          success: [
            op.put(key, { method, by, begun: this.#lead.token }, { lease: 'keep' }),
            op.put(serving, true, { lease }),
          ],
        },
        this.#whileHeld,
      );
      if (!begun.succeeded) return;
      const parent = callChannel.hasSubscribers ? await handedOverTrace(kv, key) : undefined;
      if (!this.#lead.held) {
        await this.#handBack(id, { method, args, by }, begun.revision);
        return;
      }
      const outcome = await this.#answer(method, args, by, gone, parent);
      // A replaced leader must not answer, because its result may be stale.
      await kv.txn(
        {
          compare: [this.#lead.cmp(), cmp.version(key, '>', 0)],
          success: [op.delete(key), op.delete(serving), op.put(answer, outcome, { lease: callerOf(id) })],
          failure: [op.delete(serving)],
        },
        this.#whileHeld,
      );
    } catch (error) {
      // This shows the caller that no leader is running the call.
      sessions.current?.remove(op.delete(serving));
      throw error;
    }
  }

  /** Leaves a call that was claimed, but not started, to the next leader. Without the mark, its caller has given up. */
  async #handBack(id: string, request: Request, claimedAt: number): Promise<void> {
    const [{ kv }, keys] = [this.#service, keysOf(this.#service, id)];
    const compare = [keys.request, keys.serving].map((key) => kv.cmp.modRevision(key, '==', claimedAt));
    const success = [kv.op.put(keys.request, request, { lease: 'keep' }), kv.op.delete(keys.serving)];
    // It may be applied despite an error, and the mark is then the next leader's. So only its own mark is removed.
    await kv.txn({ compare, success }).catch(() => {
      this.#service.sessions.current?.remove(nested.txn({ compare, success: [kv.op.delete(keys.serving)] }));
    });
  }

  #answer(method: string, args: unknown, by: string, gone: AbortController, parent?: TraceContext): Promise<Answer> {
    const { kv, token, signal } = this.#lead;
    const run = methodOf(this.#methods, method);
    const unlisten = onceAborted(signal, () => gone.abort(signal.reason));
    if (signal.aborted) gone.abort(signal.reason);
    const call = { kv, token, signal: gone.signal, by };
    const invoke = run && (() => run(args, call));
    const traced = invoke && callChannel.hasSubscribers ? () => this.#traced(method, parent, invoke) : invoke;
    const answer = inside.run(this, () => answerOf(traced)).finally(unlisten);
    this.#answering.add(answer);
    this.#onMethod?.();
    this.#onMethod = undefined;
    return answer.finally(() => this.#answering.delete(answer));
  }

  #traced(method: string, parent: TraceContext | undefined, invoke: () => unknown): Promise<unknown> {
    const { id, sessions } = this.#service;
    return traceCall({ operation: 'singleton.serve', member: sessions.member, service: id, method, parent }, invoke);
  }

  /** Whether a local call runs here. A nested call still does while the leadership waits for the outer one. */
  get takes(): boolean {
    return this.#lead.held && (!this.#lead.signal.aborted || inside.value === this);
  }

  /**
   * Runs a call of this process directly, bypassing the store.
   * @throws CoterieError ERR_LEADER_LOST
   */
  async local(method: string, args: unknown, gone: AbortController): Promise<Answer> {
    const work = this.#answer(method, args, this.#service.sessions.member, gone);
    this.#during(work);
    const answer = await work;
    if (!this.#lead.held) throw leaderLost(this.#service.name, method);
    return answer;
  }
}

/** The lease of a call's caller. */
const callerOf = (id: string): number => Number(id.split('.')[0]);

/** The server whose method is running. */
const inside = new TransientContext<object>();
