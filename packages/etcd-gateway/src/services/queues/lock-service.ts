import { keyAlone, prefixRange, replicatedLimits } from '@coterie/kv/commands';
import type { KeyRange, Operation, RawEntry, TxnOperation, WriteResult } from '@coterie/kv/commands';
import type { GatewayEngine, Position } from '@coterie/peer/gateway';
import { pause } from '@coterie/system';
import { hasCode } from '@coterie/errors';
import { defaultControl, type Call, type MessageStream, type User } from '../../call.js';
import { checkWrite } from '../../kv/txn-plan.js';
import { heapBytesOf } from '../../watch/watcher.js';
import { bufferOf, headerOf, keyBytes, keyOf, keyValueOf, leaseIdOf, numberOf, sizeOf } from '../../wire/messages.js';
import { noSuchLease, type Bytes, type Header, type Int64 } from '../../wire/messages.js';
import { etcdError, statusOf, StatusError } from '../../wire/status.js';
import { grantLease } from '../lease-service.js';
import { QueueReader } from './queue-reader.js';
import { WaitQueues, type Place, type Ticket } from './wait-queue.js';

interface Named {
  readonly name: Bytes;
}

interface LockRequest extends Named {
  readonly lease: Int64;
}

interface LeaderRequest {
  readonly leader: { readonly key: Bytes; readonly rev: Int64; readonly lease: Int64 } | null;
}

/** The calls in progress that use one key. */
interface Users {
  count: number;
  /** The create revision with which one of them has won. */
  won?: number;
  /** The latest write of those that have given up. The last call undoes it, unless one has won. */
  abandoned?: Place;
}

type TxnDone = Extract<WriteResult, { kind: 'txn' }>;

/** The TTL of the lease that a request without one gets. Nothing renews it. */
const defaultTtlSeconds = 60;
/** A larger value cannot be sent twice, so a repeated campaign writes it without a comparison. */
const comparedBytesMax = 256 << 10;
/** The pause before the removal of an abandoned key is repeated. */
const removalRetryMs = 500;
/** Only a call that learns the outcome of its write can undo it. */
const untilAnswered = { timeoutMs: 0 } as const;

/** etcd's Lock and Election services report their errors, and those of the calls that they make, as `Unknown`. */
const failure = (text: string): StatusError => new StatusError('Unknown', text);
const notLeader = 'election: not leader';

class LeaseNotFound extends StatusError {
  constructor() {
    super('Unknown', etcdError('leaseNotFound').message);
  }
}

/**
 * The Lock and Election services. Both use the keys of etcd's client recipes: each caller creates `NAME/LEASE`, with
 * the lease id in hexadecimal, and the oldest key wins. So callers of any member and `etcdctl lock` share one queue.
 *
 * The removal of an abandoned key can arrive after a retry, on any member, has won with that key. So the removal
 * compares the mod revision, and a repeated call writes the key again. A key that was granted at once is exempt from
 * both, so that repeating such a call creates no revision, as in etcd.
 */
export class LockService {
  readonly #engine: GatewayEngine;
  readonly #stopping: AbortSignal;
  /** By account. */
  readonly #queues = new WeakMap<object, WaitQueues>();
  readonly #users = new Map<string, Users>();

  constructor(engine: GatewayEngine, stopping: AbortSignal) {
    this.#engine = engine;
    this.#stopping = stopping;
  }

  async lock(request: LockRequest, user: User): Promise<object> {
    const { key, header, revision } = await this.#acquire(request, undefined, user);
    return { header: { ...header, revision }, key: keyBytes(key) };
  }

  async unlock({ key }: { readonly key: Bytes }, user: User): Promise<object> {
    const request = { kind: 'delete', range: keyAlone(requiredKey(key)), prev: false } as const;
    checkWrite(request);
    const { result, position } = await user.write(request);
    return { header: headerOf(position, result.revision) };
  }

  async campaign(request: LockRequest & { readonly value: Bytes }, user: User): Promise<object> {
    const { key, createRevision: rev, lease, header } = await this.#acquire(request, request.value, user);
    return { header, leader: { name: bufferOf(request.name), key: keyBytes(key), rev, lease } };
  }

  async proclaim(request: LeaderRequest & { readonly value: Bytes }, user: User): Promise<object> {
    const ticket = ticketOf(request);
    const txnFor = (lease: number): TxnOperation => ifCurrent(ticket, put(ticket.key, request.value, lease));
    const { done, header } = await write(txnFor(await this.#leaseFor(request.leader!.lease, txnFor, user)), user);
    if (!done.succeeded) throw failure(notLeader);
    return { header };
  }

  async resign(request: LeaderRequest, user: User): Promise<object> {
    return { header: (await write(removal(ticketOf(request)), user)).header };
  }

  async leader(request: Named, call: Call): Promise<object> {
    const user = call.user();
    const { result, position } = await this.#queuesOf(user).reader.oldest(readableRange(request, user));
    if (result === undefined) throw failure('election: no leader');
    call.memory.hold(sizeOf(result));
    return leaderResponse(position, result);
  }

  /** Sends the leader, each value that it proclaims, and each later leader. */
  async observe(stream: MessageStream<Named>, call: Call): Promise<void> {
    const asked = await stream.requests[Symbol.asyncIterator]().next();
    const range = readableRange(asked.done === true ? { name: [] } : asked.value, call.user());
    const { reader } = this.#queuesOf(call.user());
    while (!stream.signal.aborted) await observeOneLeader(reader, range, stream, call);
  }

  /**
   * Creates the caller's key, unless its lease already has one, and waits until it is the oldest.
   *
   * @param value undefined for a lock
   * @returns the header of the write, and a revision at which the key was the oldest
   */
  async #acquire(
    request: LockRequest,
    value: Bytes | undefined,
    user: User,
  ): Promise<Ticket & { readonly lease: number; readonly header: Header; readonly revision: number }> {
    const range = readableRange(request, user);
    const keyFor = (lease: number): string => range.start + lease.toString(16);
    const txnFor = (lease: number): TxnOperation => entry(keyFor(lease), value, lease);
    const lease = await this.#leaseFor(request.lease, txnFor, user);
    const key = keyFor(lease);
    const users = this.#users.get(key) ?? { count: 0 };
    this.#users.set(key, users);
    users.count++;
    try {
      const { place, header, created } = await this.#enter(range, key, value, lease, user);
      const queues = this.#queuesOf(user);
      const { signal } = user.control;
      const abandon = (): void => {
        if (place.modRevision > (users.abandoned?.modRevision ?? 0)) users.abandoned = place;
      };
      // An earlier call may hold the lock with a key that existed.
      const removable = async (): Promise<boolean> =>
        created && (await queues.reader.hadToWait(range, place.createRevision)) === true;
      const { state, revision } = await queues.wait(range.start, place, signal).catch(async (error: unknown) => {
        if (await removable()) abandon();
        throw error;
      });
      if (state === 'deleted') throw failure(value === undefined ? 'mutex: session is expired' : notLeader);
      if (state === 'canceled' || (signal?.aborted === true && (await removable()))) {
        abandon();
        throw etcdError('timeout');
      }
      users.won = place.createRevision;
      return { ...place, lease, header, revision: Math.max(revision, Number(header.revision)) };
    } finally {
      const { abandoned, won } = users;
      if (--users.count === 0 && this.#users.delete(key) && abandoned !== undefined && abandoned.createRevision !== won)
        await this.#remove(abandoned, user);
    }
  }

  /** Creates the key or takes it over. Starts again if a removal comes between the two writes. */
  async #enter(
    range: KeyRange,
    key: string,
    value: Bytes | undefined,
    lease: number,
    user: User,
  ): Promise<{ readonly place: Place; readonly header: Header; readonly created: boolean }> {
    const send = async (txn: TxnOperation): ReturnType<typeof write> => {
      // The write outlives a canceled call. Without a quorum such writes would pile up, so calls fail here instead.
      await this.#engine.position({ consistency: 'linearizable' }, user.control);
      return write(txn, user, untilAnswered);
    };
    for (;;) {
      const { done, header } = await send(entry(key, value, lease));
      const found = done.results[0]?.kind === 'range' ? done.results[0].entries[0] : undefined;
      const { createRevision = done.revision, modRevision = done.revision } = found ?? {};
      const place = { key, createRevision, modRevision };
      if (found === undefined) return { place, header, created: true };
      if ((await this.#queuesOf(user).reader.hadToWait(range, createRevision)) === false) {
        if (value !== undefined) await updateOrResign(place, value, lease, user);
        return { place, header, created: false };
      }
      const { succeeded, revision } = (await send(ifCurrent(place, put(key, value ?? [], lease)))).done;
      if (succeeded) return { place: { ...place, modRevision: revision }, header, created: false };
    }
  }

  /** Tries until the cluster has answered, or the gateway closes. The key then ends with its lease. */
  async #remove(place: Place, user: User): Promise<void> {
    const compare = [
      { target: 'modRevision', range: keyAlone(place.key), sign: '==', operand: place.modRevision },
    ] as const;
    const isTransient = (error: unknown): boolean =>
      ['Unavailable', 'ResourceExhausted'].includes(statusOf(error).status);
    const fails = (): Promise<boolean> =>
      user.write({ ...removal(place), compare }, defaultControl).then(() => false, isTransient);
    while ((await fails()) && !this.#stopping.aborted) await pause(removalRetryMs);
  }

  /** Grants a lease if the request has none, unless the write that needs it would be refused. */
  async #leaseFor(given: Int64, txnFor: (lease: number) => TxnOperation, user: User): Promise<number> {
    if (numberOf(given) !== 0) return leaseIdOf(given);
    checkWrite(txnFor(noSuchLease));
    await user.authorize(txnFor(noSuchLease));
    return (await grantLease({ ID: 0, TTL: defaultTtlSeconds }, user)).ID;
  }

  #queuesOf({ rights }: User): WaitQueues {
    const queues = this.#queues.get(rights ?? this) ?? new WaitQueues(new QueueReader(this.#engine));
    this.#queues.set(rights ?? this, queues);
    return queues;
  }
}

function readableRange({ name }: Named, { rights }: User): KeyRange {
  if (name.length >= replicatedLimits.keyBytes) throw etcdError('tooLarge');
  const range = prefixRange(`${keyOf(name)}/`);
  rights?.check([{ role: 'read', range }]);
  return range;
}

function requiredKey(key: Bytes): string {
  if (key.length === 0) throw failure(etcdError('emptyKey').message);
  return keyOf(key);
}

function ticketOf({ leader }: LeaderRequest): Ticket {
  if (!leader) throw failure('"leader" field must be provided');
  const rev = numberOf(leader.rev);
  // The engine takes no negative operand. No key has either revision.
  return { key: requiredKey(leader.key), createRevision: rev < 0 ? Number.MAX_SAFE_INTEGER : rev };
}

function put(key: string, value: Bytes, lease: number): Operation {
  return { kind: 'put', key, value: bufferOf(value), lease, prev: false };
}

/** Runs the operation only if the key still has the ticket's create revision. */
function ifCurrent({ key, createRevision: operand }: Ticket, operation: Operation): TxnOperation {
  const compare = [{ target: 'createRevision', range: keyAlone(key), sign: '==', operand }] as const;
  return { kind: 'txn', compare, success: [operation], failure: [] };
}

/** Creates a key, or reads its create revision. */
function entry(key: string, value: Bytes | undefined, lease: number): TxnOperation {
  const read = {
    kind: 'range',
    range: keyAlone(key),
    limit: 1,
    reverse: false,
    keysOnly: true,
    countOnly: false,
  } as const;
  return { ...ifCurrent({ key, createRevision: 0 }, put(key, value ?? [], lease)), failure: [read] };
}

/** Writes the value of a repeated campaign, if it differs. */
function update(ticket: Ticket, value: Bytes, lease: number): TxnOperation {
  const txn = ifCurrent(ticket, put(ticket.key, value, lease));
  const differs = { target: 'value', range: keyAlone(ticket.key), sign: '!=', operand: bufferOf(value) } as const;
  return value.length > comparedBytesMax ? txn : { ...txn, compare: [...txn.compare, differs] };
}

/** A leader whose lease is gone resigns, as in etcd. Otherwise a key that has no lease would lead forever. */
async function updateOrResign(ticket: Ticket, value: Bytes, lease: number, user: User): Promise<void> {
  await write(update(ticket, value, lease), user).catch(async (error: unknown) => {
    if (error instanceof LeaseNotFound) await write(removal(ticket), user);
    throw error;
  });
}

function removal(ticket: Ticket): TxnOperation {
  return ifCurrent(ticket, { kind: 'delete', range: keyAlone(ticket.key), prev: false });
}

async function write(
  txn: TxnOperation,
  user: User,
  control = user.control,
): Promise<{ readonly done: TxnDone; readonly header: Header }> {
  checkWrite(txn);
  const { result, position } = await user.write(txn, control).catch((error: unknown) => {
    throw hasCode(error, 'ERR_LEASE_NOT_FOUND') ? new LeaseNotFound() : error;
  });
  return { done: result as TxnDone, header: headerOf(position, result.revision) };
}

/** Returns when the leader's key is deleted, or the changes end. */
async function observeOneLeader(
  reader: QueueReader,
  range: KeyRange,
  stream: MessageStream<Named>,
  { memory }: Call,
): Promise<void> {
  let leader: string | undefined;
  // The value is not kept beyond this callback.
  const position = await reader.oldest(range).then(async ({ result, position }) => {
    leader = result?.key;
    if (result !== undefined) await memory.pin([result], sizeOf, () => stream.send(leaderResponse(position, result)));
    return position;
  });
  const watched = leader === undefined ? range : keyAlone(leader);
  for await (const batches of reader.changes(watched, position.revision, stream.signal)) {
    const events = batches.flatMap((batch) => batch.events);
    leader ??= events.find((event) => event.type === 'put')?.entry.key;
    const end = events.findIndex((event) => event.type === 'delete' && event.key === leader);
    await memory.pin(batches, heapBytesOf, async () => {
      for (const event of end < 0 ? events : events.slice(0, end))
        if (event.type === 'put' && event.entry.key === leader)
          await stream.send(leaderResponse({ ...position, revision: event.entry.modRevision }, event.entry));
    });
    if (end >= 0) return;
  }
}

function leaderResponse(position: Position, entry: RawEntry): object {
  return { header: headerOf(position), kv: keyValueOf(entry) };
}
