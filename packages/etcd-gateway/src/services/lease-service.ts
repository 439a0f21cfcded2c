/*
 * The Lease service. The gateway keeps no state for a lease, so a client can use it through any member. Concurrent etcd
 * calls have no order, so all lease operations pass the member's waiting writes.
 */
import type { RawLease } from '@coterie/kv';
import { replicatedLimits, type WriteResult } from '@coterie/kv/commands';
import type { Position } from '@coterie/peer/gateway';
import { hasCode } from '@coterie/errors';
import { defaultControl, type Call, type MessageStream, type User } from '../call.js';
import {
  headerOf,
  keyBytes,
  leaseIdOf,
  noSuchLease,
  numberOf,
  type ById,
  type Header,
  type Int64,
} from '../wire/messages.js';
import { etcdError, gatewayError } from '../wire/status.js';

interface Granted {
  readonly header: Header;
  readonly ID: number;
  readonly TTL: number;
}

/** etcd raises a shorter TTL to this with its default timeouts, so that a lease outlives an election. */
const ttlSecondsMin = 2;
/** The renewals of one stream that are in progress at a time. They share log entries. */
const renewalsMax = 256;
const renewalBytes = 2 << 10;
/** The assumed size of a lease with its keys, or of all leases, until they are read. */
const leaseReadBytes = 16 << 20;
/** The objects of a listed key or lease. */
const itemBytes = 192;
/** How often a new id is drawn if it happens to be in use. */
const drawsMax = 5;

export async function grantLease(request: ById & { readonly TTL: Int64 }, user: User): Promise<Granted> {
  const TTL = Math.max(numberOf(request.TTL), ttlSecondsMin);
  if (TTL * 1000 > replicatedLimits.leaseTtlMsMax) throw etcdError('leaseTtlTooLarge');
  const id = numberOf(request.ID);
  if (id < 0 || id >= noSuchLease) {
    const text = `a lease ID must be from 1 to ${noSuchLease - 1}, not ${request.ID.toString()}; 0 lets the server choose`;
    throw gatewayError('InvalidArgument', text);
  }
  for (let draws = 1; ; draws++) {
    try {
      const { result, position } = await user.write({ kind: 'grantLease', id, ttlMs: TTL * 1000, urgent: true });
      const granted = result as Extract<WriteResult, { kind: 'grantLease' }>;
      return { header: headerOf(position, granted.revision), ID: granted.id, TTL };
    } catch (error) {
      if (id !== 0 || draws === drawsMax || !hasCode(error, 'ERR_LEASE_EXISTS')) throw error;
    }
  }
}

export async function revokeLease({ ID }: ById, user: User): Promise<object> {
  const id = leaseIdOf(ID);
  const { result, position } = await user.write({ kind: 'revokeLease', id, generation: 0, urgent: true });
  return { header: headerOf(position, result.revision) };
}

/** Renews concurrently, and responds in the order of the requests. */
export async function keepAlive(stream: MessageStream<ById>, call: Call): Promise<void> {
  const { memory } = call;
  const pending: Promise<void>[] = [];
  let fail!: (error: unknown) => void;
  const failure = new Promise<never>((_, reject) => (fail = reject));
  const serve = async (): Promise<void> => {
    for await (const request of stream.requests) {
      await memory.wait(renewalBytes);
      const renewal = Promise.all([renew(request, call), pending.at(-1)]);
      pending.push(renewal.then(([response]) => stream.send(response)).then(() => memory.add(-renewalBytes)));
      pending.at(-1)!.catch(fail);
      if (pending.length >= renewalsMax) await pending.shift();
    }
    await pending.at(-1);
  };
  await Promise.race([serve(), failure]);
}

async function renew({ ID }: ById, call: Call): Promise<object> {
  try {
    const { result, position } = await call.user().write({ kind: 'attachLease', id: leaseIdOf(ID), renew: true });
    const { ttlMs, revision } = result as Extract<WriteResult, { kind: 'attachLease' }>;
    // Rounded up, because TTL 0 means that the lease is gone.
    return { header: headerOf(position, revision), ID, TTL: Math.ceil(ttlMs / 1000) };
  } catch (error) {
    if (!hasCode(error, 'ERR_LEASE_NOT_FOUND')) throw error;
    return { header: headerOf(await localPosition(call)), ID };
  }
}

export async function timeToLive(
  { ID, keys: withKeys }: ById & { readonly keys: boolean },
  call: Call,
): Promise<object> {
  const [{ rights }, { memory }] = [call.user(), call];
  const id = leaseIdOf(ID);
  await catchUp(call);
  const { result: lease, position } = await memory.fetch('leases', leaseReadBytes, async (time) => {
    const read = await call.engine.lease({ id, consistency: 'serializable' }, time);
    await memory.turn();
    return read;
  });
  const header = headerOf(position);
  if (lease === undefined) return { header, ID, TTL: -1 };
  rights?.checkLease({ id, use: 'see' }, () => lease.keys);
  const names = withKeys ? lease.keys.filter((key) => rights?.reaches(key) !== false) : [];
  // Each key exists as a string, as bytes, and in the response.
  memory.hold(names.reduce((sum, key) => sum + 3 * key.length + itemBytes, 0));
  // The lease expires in less than TTL + 1 seconds. The engine has rounded its milliseconds up.
  const TTL = Math.floor(Math.max(0, lease.remainingMs - 1) / 1000);
  return { header, ID, TTL, grantedTTL: Math.ceil(lease.ttlMs / 1000), keys: names.map(keyBytes) };
}

export async function listLeases(_request: unknown, call: Call): Promise<object> {
  call.user().rights?.check([{ role: 'read', range: { start: '' } }]);
  const leases: RawLease[] = [];
  await catchUp(call);
  await call.memory.fetch('leases', leaseReadBytes, async () => {
    const pages = call.engine.leases({ consistency: 'serializable' });
    try {
      for (let page = await pages.next(); page !== undefined; page = await pages.next()) {
        call.memory.hold(page.length * itemBytes);
        leases.push(...page);
      }
    } finally {
      pages.close();
    }
    await call.memory.turn();
  });
  leases.sort((a, b) => a.remainingMs - b.remainingMs);
  return { header: headerOf(await localPosition(call)), leases: leases.map(({ id }) => ({ ID: id })) };
}

/** Makes a later local read linearizable. In the lane, only a few calls could share the round trip. */
function catchUp(call: Call): Promise<Position> {
  return call.engine.position({ consistency: 'linearizable' }, { signal: call.memory.signal });
}

function localPosition(call: Call): Promise<Position> {
  return call.engine.position({ consistency: 'serializable' }, defaultControl);
}
