import { type AnyKv, type CallOptions, type EndlessOptions, jsonText, type Logger } from '@coterie/kv';
import { acquire, type Wanted } from '../kernel/acquire.js';
import { callOptions } from '../kernel/arguments.js';
import { loggerOf } from '../kernel/background.js';
import { Call } from '../kernel/call.js';
import { ticketsOf, type Queue } from '../kernel/queue.js';
import type { Sessions } from '../kernel/sessions.js';
import { HeldLead, type Lead } from './lead.js';
import { observeLeader, type Leader } from './observe.js';
import { runWhileLeader, type WorkOptions } from './run-while-leader.js';

/** An election that chooses one leader at a time among its candidates. */
export interface Election<T extends AnyKv, D> {
  /**
   * Waits until this candidate is the leader. Candidates lead in arrival order.
   *
   * @param opts `value`: data to publish to observers
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED; ERR_LOCK_LOST if the session expired during the wait; ERR_CLOSED;
   *   the errors of any write
   */
  campaign(opts?: CallOptions & { value?: D | undefined }): Promise<Lead<T, D>>;
  /**
   * Yields the current leader, then each change. `null` means that there is no leader. The first value waits until the
   * cluster has a Raft leader.
   *
   * A slow consumer gets the latest value, and never an earlier leader after a later one. Ends when `signal` aborts or
   * the store closes. Throws if the peer fails or is removed.
   */
  observe(opts?: EndlessOptions): AsyncIterableIterator<Leader<D> | null>;
  /**
   * Campaigns, and runs `fn` while this process is the leader.
   *
   * - When `fn` settles, it resigns and settles the same way.
   * - When the leadership is lost, it aborts `lead.signal`, waits for `fn`, and campaigns again.
   * - When `opts.signal` aborts or the store closes, it aborts `lead.signal`, waits for `fn`, resigns and resolves with
   *   `undefined`.
   *
   * @throws what `fn` throws, unless `onError` is `'retry'`; CoterieError ERR_INVALID_ARGUMENT
   */
  runWhileLeader<R>(
    fn: (lead: Lead<T, D>) => R | PromiseLike<R>,
    opts?: WorkOptions<D>,
  ): Promise<Awaited<R> | undefined>;
}

/** The dependencies of an election. */
export interface ElectionParts<T extends AnyKv> {
  readonly kv: T;
  readonly sessions: Sessions;
  readonly queue: Queue;
  readonly logger: Logger | false | undefined;
  readonly isService?: boolean;
}

export function electionAt<T extends AnyKv, D>(parts: ElectionParts<T>): Election<T, D> {
  const { kv, sessions, queue, logger, isService } = parts;
  const { clock, ttlMs } = sessions;
  const tickets = ticketsOf(kv);
  const work = { kv, clock, ttlMs, isService, name: queue.name, logger: loggerOf(kv, logger) };
  const campaign = async (opts?: CallOptions & { value?: D | undefined }): Promise<HeldLead<T, D>> => {
    const { value, ...call } = callOptions(opts, ['value']);
    if (value !== undefined) jsonText(value, 'value');
    const ticket = value === undefined ? {} : { data: value };
    const wanted: Wanted = { kv: tickets, sessions, name: queue.name, queues: [queue], ticket, reenters: true };
    const holding = await acquire({ ...wanted, isService }, new Call(call, clock));
    return new HeldLead<T, D>(kv, holding, { tickets, queue, sessions });
  };
  return {
    campaign,
    observe: (call) => observeLeader<D>({ kv: tickets, prefix: queue.prefix, clock }, call),
    runWhileLeader: (fn, opts) => runWhileLeader({ ...work, campaign }, fn, opts),
  };
}
