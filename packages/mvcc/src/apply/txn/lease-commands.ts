import { invariant } from '@coterie/errors';
import { featureLevels, inRange, returnedKey, type DeleteReason, type LeaseRequest } from '@coterie/kv/commands';
import type { KeyEvent, RevisionEvents } from '@coterie/store';
import { type Execution, refuse, type TxnState } from './execution.js';
import { checkGrant } from './lease-use.js';
import { nextRecord } from './record.js';

export function executeLease(request: LeaseRequest, state: TxnState): Execution {
  switch (request.kind) {
    case 'grantLease':
      return executeGrant(request, state);
    case 'revokeLease':
      return executeRevoke(request, state);
    case 'renewLeases':
      return executeRenew(request, state);
    case 'attachLease':
      return executeAttach(request, state);
  }
}

function executeGrant(request: Extract<LeaseRequest, { kind: 'grantLease' }>, state: TxnState): Execution {
  const { leases, revision } = state;
  if (request.id !== 0 && leases.usage(request.id) !== undefined) {
    return refuse({ kind: 'refused', code: 'ERR_LEASE_EXISTS' });
  }
  checkGrant(state);
  const generation = leases.nextGeneration(undefined, 0);
  const id = request.id === 0 ? generation : request.id;
  const { ttlMs } = request;
  return {
    outcome: { kind: 'grantLease', revision, id, generation, ttlMs },
    change: undefined,
    leases: [{ kind: 'grant', grant: { id, generation, ttlMs, own: false } }],
  };
}

function executeRevoke(request: Extract<LeaseRequest, { kind: 'revokeLease' }>, state: TxnState): Execution {
  const { id, generation, within } = request;
  const lease = state.leases.usage(id);
  // The holder of an earlier lease with this id must not revoke its successor.
  if (lease === undefined || (generation !== 0 && generation !== lease.generation)) return notFound();
  // Checked here, because another client may attach a key until the command is applied.
  const reached = (key: string): boolean => within!.some((range) => inRange(key, range));
  if (within !== undefined && !state.leases.keysOf(id).every(reached))
    return refuse({ kind: 'refused', code: 'ERR_PERMISSION' });
  const change = endOfLease(state, id, 'revoked');
  return {
    outcome: {
      kind: 'revokeLease',
      revision: change?.revision ?? state.revision,
      deleted: change?.events.filter(({ after }) => after === undefined).length ?? 0,
    },
    change,
    leases: [{ kind: 'end', id }],
  };
}

/** A lease past its deadline can be renewed until it is ended, because no client has seen it expire. */
function executeRenew(request: Extract<LeaseRequest, { kind: 'renewLeases' }>, state: TxnState): Execution {
  const lost: number[] = [];
  const renewed: number[] = [];
  request.leases.forEach(({ id, generation }, position) => {
    if (state.leases.usage(id)?.generation === generation) renewed.push(id);
    else lost.push(position);
  });
  return {
    outcome: { kind: 'renewLeases', revision: state.revision, lost },
    change: undefined,
    leases: [{ kind: 'renew', ids: renewed }],
  };
}

function executeAttach(request: Extract<LeaseRequest, { kind: 'attachLease' }>, state: TxnState): Execution {
  const { id, renew } = request;
  const lease = state.leases.usage(id);
  if (lease === undefined) return notFound();
  const { generation, ttlMs, deadlineMs } = lease;
  const remainingMs = renew ? ttlMs : Math.max(0, deadlineMs - state.logTimeMs);
  return {
    outcome: { kind: 'attachLease', revision: state.revision, id, generation, ttlMs, remainingMs },
    change: undefined,
    ...(renew ? { leases: [{ kind: 'renew', ids: [id] }] } : undefined),
  };
}

function notFound(): Execution {
  return refuse({ kind: 'refused', code: 'ERR_LEASE_NOT_FOUND' });
}

/**
 * The revision that deletes all keys of a lease in key order, as in etcd, or undefined if it has none. Jobs among them
 * return to their queue.
 */
export function endOfLease(state: TxnState, id: number, reason: DeleteReason): RevisionEvents | undefined {
  const events: KeyEvent[] = state.leases.keysOf(id).map((key) => {
    const before = state.lookup(key);
    invariant(before?.lease === id, 'a lease knows its keys', { lease: id, found: before?.lease });
    return { key, after: undefined, before, reason };
  });
  if (events.length === 0) return undefined;
  const movesJobs = (state.featureLevel ?? featureLevels.base) >= featureLevels.counters;
  return { revision: state.revision + 1, events: movesJobs ? [...events, ...returnedJobs(events, state)] : events };
}

function returnedJobs(deletes: readonly KeyEvent[], state: TxnState): Iterable<KeyEvent> {
  const puts = new Map<string, KeyEvent>();
  for (const deleted of deletes) {
    const key = state.leases.isJob(deleted.before!.lease, deleted.key) ? returnedKey(deleted.key) : undefined;
    // Only plain puts can make two jobs with one key. The first then stays, because a revision changes a key once.
    if (key === undefined || puts.has(key) || state.lookup(key) !== undefined) continue;
    const after = nextRecord(key, deleted.before!.value, undefined, state.revision + 1, 0);
    puts.set(key, { key, after, before: undefined });
  }
  return puts.values();
}
