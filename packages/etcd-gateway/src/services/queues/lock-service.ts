import { keyAlone, prefixRange, replicatedLimits } from '@coterie/kv/commands';
import type { KeyRange, Operation, RawEntry, TxnOperation, WriteResult } from '@coterie/kv/commands';
import type { GatewayEngine, Position } from '@coterie/peer/gateway';
import { defaultControl, type User } from '../../access/user.js';
import type { MessageStream } from '../../call.js';
import { checkWrite, noSuchLease } from '../../kv/txn-plan.js';
import { bufferOf, headerOf, keyBytes, keyOf, keyValueOf, leaseIdOf, numberOf } from '../../wire/messages.js';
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

/** A key in a queue, and the state of the member when it was written or found. */
interface Entered extends Ticket {
  readonly prefix: string;
  readonly lease: number;
  readonly header: Header;
  /** The key's entry, if an earlier call with the same lease created it. */
  readonly earlier: RawEntry | undefined;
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
  readonly #leases: LeaseService;
  readonly #reader: QueueReader;
  /** By account. */
  readonly #queues = new WeakMap<object, WaitQueues>();

  constructor(engine: GatewayEngine, leases: LeaseService) {
    this.#leases = leases;
    this.#reader = new QueueReader(engine);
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
    const { key, createRevision: rev, lease, header, earlier } = entered;
    if (earlier !== undefined && !bufferOf(request.value).equals(earlier.value)) {
      const own = { leader: { key: keyBytes(key), rev, lease }, value: request.value };
      await this.proclaim(own, user).catch(async (error: unknown) => {
        // As in etcd, a candidate does not stay with its outdated value.
        await this.resign(own, user);
        throw error;
      });
    }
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

  async leader(request: Named, user: User): Promise<object> {
    const { result, position } = await this.#reader.oldest(readableRange(request, user));
    if (result === undefined) throw failure('election: no leader');
    return leaderResponse(position, result);
  }

  /** Sends the leader, each value that it proclaims, and each later leader. */
  async observe(stream: MessageStream<Named>, user: User): Promise<void> {
    const asked = await stream.requests[Symbol.asyncIterator]().next();
    const range = readableRange(asked.done === true ? { name: [] } : asked.value, user);
    while (!stream.signal.aborted) await this.#observeOneLeader(range, stream);
  }

  async #observeOneLeader(range: KeyRange, stream: MessageStream<Named>): Promise<void> {
    const { result, position } = await this.#reader.oldest(range);
    if (result !== undefined) await stream.send(leaderResponse(position, result));
    let leader = result?.key;
    const watched = leader === undefined ? range : keyAlone(leader);
    for await (const { revision, events } of this.#reader.changes(watched, position.revision, stream.signal)) {
      for (const event of events) {
        const key = event.type === 'put' ? event.entry.key : event.key;
        if (key !== (leader ??= key)) continue;
        if (event.type === 'delete') return;
        await stream.send(leaderResponse({ ...position, revision }, event.entry));
      }
    }
  }

  /** Creates the caller's key, unless its lease already has one. */
  async #enter(request: LockRequest, value: Bytes, user: User): Promise<Entered> {
    const { start: prefix } = readableRange(request, user);
    const keyFor = (lease: number): string => prefix + lease.toString(16);
    const txnFor = (lease: number): TxnOperation => ({
      ...ifCurrent({ key: keyFor(lease), createRevision: 0 }, put(keyFor(lease), value, lease)),
      failure: [{ kind: 'get', key: keyFor(lease) }],
    });
    const lease = await this.#leaseFor(request.lease, txnFor, user);
    const { done, header } = await write(txnFor(lease), user);
    const [first] = done.results;
    const earlier = first?.kind === 'get' ? first.entry : undefined;
    const createRevision = earlier?.createRevision ?? done.revision;
    return { prefix, key: keyFor(lease), createRevision, lease, header, earlier };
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
    const { prefix, key, createRevision, earlier, header } = entered;
    const account = user.rights ?? this;
    const queues = this.#queues.get(account) ?? new WaitQueues(this.#reader);
    this.#queues.set(account, queues);
    // Outlasts the call. If it fails, the key ends with its lease.
    const leave = (): Promise<unknown> => user.write(removal(entered), defaultControl).catch(() => undefined);
    const { state, revision } = await queues
      .wait(prefix, { key, createRevision }, user.control.signal)
      .catch(async (error: unknown) => {
        // An earlier call may hold the lock with this key.
        if (earlier === undefined) await leave();
        throw error;
      });
    if (state === 'first') return Math.max(revision, header.revision!);
    if (state === 'deleted') throw failure(lost);
    await leave();
    throw etcdError('timeout');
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

function leaderResponse(position: Position, entry: RawEntry): object {
  return { header: headerOf(position), kv: keyValueOf(entry) };
}
