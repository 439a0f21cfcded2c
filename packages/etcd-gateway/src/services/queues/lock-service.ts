import { keyAlone, prefixRange, replicatedLimits } from '@coterie/kv/commands';
import type { KeyRange, Operation, RawEntry, TxnOperation, WriteResult } from '@coterie/kv/commands';
import type { GatewayEngine, Position } from '@coterie/peer/gateway';
import { defaultControl, type User } from '../../access/user.js';
import type { Call, MessageStream } from '../../call.js';
import { checkWrite, noSuchLease } from '../../kv/txn-plan.js';
import { heapBytesOf } from '../../watch/watcher.js';
import { bufferOf, headerOf, keyBytes, keyOf, keyValueOf, leaseIdOf, numberOf, sizeOf } from '../../wire/messages.js';
import type { Bytes, Header, Int64 } from '../../wire/messages.js';
import { etcdError, hasCode, StatusError } from '../../wire/status.js';
import type { LeaseService } from '../lease-service.js';
import { QueueReader } from './queue-reader.js';
import { WaitQueues, type Ticket } from './wait-queue.js';

interface Named {
  readonly name: Bytes;
}

interface LockRequest extends Named {
  readonly lease: Int64;
}

interface LeaderRequest {
  readonly leader: { readonly key: Bytes; readonly rev: Int64; readonly lease: Int64 } | null;
}

/** A key in a queue, and the state of the member when it was written. */
interface Entered extends Ticket {
  readonly prefix: string;
  readonly lease: number;
  readonly header: Header;
  /** Whether an earlier call with the same lease created the key. */
  readonly existed: boolean;
}

type TxnDone = Extract<WriteResult, { kind: 'txn' }>;

/** The TTL of the lease that a request without one gets. Nothing renews it. */
const defaultTtlSeconds = 60;

/** etcd's Lock and Election services report their errors, and those of the calls that they make, as `Unknown`. */
const failure = (text: string): StatusError => new StatusError('Unknown', text);
const notLeader = 'election: not leader';

/**
 * The Lock and Election services. Both use the keys of etcd's client recipes: each caller creates `NAME/LEASE`, with
 * the lease id in hexadecimal, and the oldest key wins. So callers of any member and `etcdctl lock` share one queue.
 */
export class LockService {
  readonly #engine: GatewayEngine;
  readonly #leases: LeaseService;
  /** By account. */
  readonly #queues = new WeakMap<object, WaitQueues>();

  constructor(engine: GatewayEngine, leases: LeaseService) {
    this.#engine = engine;
    this.#leases = leases;
  }

  async lock(request: LockRequest, user: User): Promise<object> {
    const entered = await this.#enter(request, [], user);
    const revision = await this.#waitForTurn(entered, user, 'mutex: session is expired');
    return { header: { ...entered.header, revision }, key: keyBytes(entered.key) };
  }

  async unlock({ key }: { readonly key: Bytes }, user: User): Promise<object> {
    const request = { kind: 'delete', range: keyAlone(requiredKey(key)), prev: false } as const;
    checkWrite(request);
    const { result, position } = await user.write(request);
    return { header: headerOf(position, result.revision) };
  }

  async campaign(request: LockRequest & { readonly value: Bytes }, user: User): Promise<object> {
    const entered = await this.#enter(request, request.value, user);
    const { key, createRevision: rev, lease, header } = entered;
    await this.#waitForTurn(entered, user, notLeader);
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

  /** Writes the caller's key. An existing one keeps its place, and its new revision stops an earlier call's removal. */
  async #enter(request: LockRequest, value: Bytes, user: User): Promise<Entered> {
    const { start: prefix } = readableRange(request, user);
    const keyFor = (lease: number): string => prefix + lease.toString(16);
    const txnFor = (lease: number): TxnOperation => ({
      ...{ kind: 'txn', compare: [], failure: [] },
      success: [
        put(keyFor(lease), value, lease),
        { kind: 'range', range: keyAlone(keyFor(lease)), limit: 1, reverse: false, keysOnly: true, countOnly: false },
      ],
    });
    const lease = await this.#leaseFor(request.lease, txnFor, user);
    const { done, header } = await write(txnFor(lease), user);
    const read = done.results[1];
    const createRevision = read?.kind === 'range' ? read.entries[0]!.createRevision : done.revision;
    return { prefix, key: keyFor(lease), createRevision, lease, header, existed: createRevision !== done.revision };
  }

  /** Grants a lease if the request has none, unless the write that needs it would be refused. */
  async #leaseFor(given: Int64, txnFor: (lease: number) => TxnOperation, user: User): Promise<number> {
    if (numberOf(given) !== 0) return leaseIdOf(given) ?? noSuchLease;
    checkWrite(txnFor(noSuchLease));
    await user.authorize(txnFor(noSuchLease));
    return (await this.#leases.grant({ ID: 0, TTL: defaultTtlSeconds }, user)).ID;
  }

  /** @param lost the error if the key is deleted meanwhile. @returns a revision at which the key was the oldest */
  async #waitForTurn(entered: Entered, user: User, lost: string): Promise<number> {
    const { prefix, key, createRevision, existed, header } = entered;
    // A retry may have taken the key over, through any member, and may already hold the lock.
    const compare = [{ target: 'modRevision', range: keyAlone(key), sign: '==', operand: header.revision! }] as const;
    // Outlasts the call. If it fails, the key ends with its lease.
    const leave = (): Promise<unknown> =>
      user.write({ ...removal(entered), compare }, defaultControl).catch(() => undefined);
    const { state, revision } = await this.#queuesOf(user)
      .wait(prefix, { key, createRevision }, user.control.signal)
      .catch(async (error: unknown) => {
        // An earlier call may hold the lock with this key.
        if (!existed) await leave();
        throw error;
      });
    if (state === 'first') return Math.max(revision, header.revision!);
    if (state === 'deleted') throw failure(lost);
    await leave();
    throw etcdError('timeout');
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

function removal(ticket: Ticket): TxnOperation {
  return ifCurrent(ticket, { kind: 'delete', range: keyAlone(ticket.key), prev: false });
}

async function write(txn: TxnOperation, user: User): Promise<{ readonly done: TxnDone; readonly header: Header }> {
  checkWrite(txn);
  const { result, position } = await user.write(txn).catch((error: unknown) => {
    throw hasCode(error, 'ERR_LEASE_NOT_FOUND') ? failure(etcdError('leaseNotFound').message) : error;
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
