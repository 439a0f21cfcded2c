import type { CommittedEntry } from '@coterie/raft';
import fc from 'fast-check';
import {
  encodeCloseSession,
  encodeEndSession,
  encodeOpenSession,
  encodeRaiseRevision,
  encodeSkip,
  encodeTouch,
  encodeWrite,
  featureLevels,
  firstFeatureLevel,
} from '@coterie/kv/commands';
import { crc32c } from '@coterie/wal';
import {
  aCounterRequest,
  aJobRequest,
  aLeaseRequest,
  aRequest,
  aSetting,
} from '../../../kv/test/command/request-arbitrary.js';
import { cluster, Replica } from '../machine/replica.js';

/**
 * A log of one feature level and its results: the hash after every entry, and a final hash of the state other than
 * keys. Each line of a golden file is an entry, and the first one is the cluster configuration.
 */
export interface GoldenLog {
  readonly level: number;
  readonly entries: readonly {
    readonly stampMs: number;
    readonly commands: readonly string[];
    readonly chain: number;
  }[];
  readonly end: GoldenEnd;
}

export interface GoldenEnd {
  readonly revision: number;
  readonly compactRevision: number;
  readonly liveBytes: number;
  readonly featureLevel: number;
  readonly sessions: number;
  readonly leases: number;
  readonly quotas: number;
}

const clusterIndex = 1;

/** Applies a golden log. @returns the chain after each entry, and the end */
export function replay(golden: Pick<GoldenLog, 'entries'>): { chains: readonly number[]; end: GoldenEnd } {
  const replica = new Replica();
  replica.machine.applyCluster({ index: clusterIndex, term: 1 }, cluster);
  const chains = golden.entries.map(({ stampMs, commands }, at) => {
    const index = clusterIndex + 1 + at;
    const bytes = commands.map((each) => new Uint8Array(Buffer.from(each, 'base64')));
    const entry: CommittedEntry = { index, term: 1, stampMs, wallMs: 0, commands: bytes };
    replica.apply(entry);
    return replica.machine.stateHash().chain;
  });
  const { revision, compactRevision, featureLevel, sessions, leases, quotas } = replica.store.checkpoint().state;
  const { liveBytes } = replica.machine;
  const hashes = { sessions: crc32c(sessions), leases: crc32c(leases), quotas: crc32c(quotas) };
  return { chains, end: { revision, compactRevision, liveBytes, featureLevel, ...hashes } };
}

/** Draws the commands that the sessions send. */
function commandsOf(
  level: number,
  sessions: readonly number[],
  requests: fc.Arbitrary<Parameters<typeof encodeWrite>[3]>,
) {
  const sequences = new Map(sessions.map((session) => [session, 0]));
  const next = (session: number): number => {
    sequences.set(session, sequences.get(session)! + 1);
    return sequences.get(session)!;
  };
  const place = fc.record({ session: fc.constantFrom(...sessions), again: fc.integer({ min: 0, max: 9 }) });
  const draws = fc.sample(fc.tuple(place, requests), { numRuns: 800, seed: 20_000 + level });
  return draws.map(([{ session, again }, request]) => {
    if (again === 0) return encodeTouch(session, sequences.get(session)!);
    if (again === 1) return encodeSkip(session, next(session), Math.max(1, sequences.get(session)! - 5));
    // Occasionally sends a duplicate, or a command that leaves a gap.
    const sequence = again === 2 ? Math.max(1, sequences.get(session)! - 2) : again === 3 ? 9_999 : next(session);
    return encodeWrite(session, sequence, Math.max(1, sequence - 5), request);
  });
}

/** Generates a log with every command of a level, and records the results of the current build. */
export function drawGoldenLog(level: number): GoldenLog {
  const sessions = [clusterIndex + 1, clusterIndex + 2];
  const commands = commandsOf(
    level,
    sessions,
    fc.oneof(
      { weight: 5, arbitrary: aRequest },
      aLeaseRequest,
      aSetting.filter(({ kind }) => kind !== 'raiseLevel'),
    ),
  );
  const entries = [[encodeOpenSession('a'.repeat(16))], [encodeOpenSession('b'.repeat(16))]];
  if (level > firstFeatureLevel) {
    // The first commands are of the level below; a third session raises it.
    entries.push(commands.splice(0, 40), [encodeOpenSession('c'.repeat(16))]);
    const raise = { kind: 'raiseLevel', level, members: [1, 2, 3, 4] } as const;
    entries.push([encodeWrite(clusterIndex + entries.length, 1, 1, raise)]);
  }
  if (level >= featureLevels.endings) {
    // A killed process, and its successor on the same directory, which writes and then closes cleanly.
    const [killed, next] = [1, 2].map((run) => encodeOpenSession(`directory${run}`.padEnd(16, '.')));
    entries.push([killed!], [next!]);
    const session = clusterIndex + entries.length;
    const write = encodeWrite(session, 1, 1, { kind: 'put', key: 'last', value: new Uint8Array(1), prev: false });
    entries.push([write, encodeCloseSession(session, 3, 1)], [encodeCloseSession(session, 2, 1)]);
  }
  if (level >= featureLevels.reach) {
    // One revocation that is refused because a key is outside the allowed ranges, and one that succeeds.
    const session = clusterIndex + entries.length + 1;
    const key = { kind: 'put', key: 'tied', value: new Uint8Array(1), prev: false, lease: 77 } as const;
    const end = { kind: 'revokeLease', id: 77, generation: 0 } as const;
    const requests = [
      { kind: 'grantLease', id: 77, ttlMs: 60_000 } as const,
      key,
      { ...end, within: [{ start: 'a', end: 'b' }] },
      { ...end, within: [{ start: 'a', end: 'b' }, { start: 't' }] },
    ];
    entries.push([encodeOpenSession('d'.repeat(16))]);
    entries.push(requests.map((request, at) => encodeWrite(session, at + 1, 1, request)));
  }
  const raise = level >= featureLevels.endings ? [[encodeRaiseRevision(1_000)]] : [];
  entries.push(...raise);
  while (commands.length > 0) entries.push(commands.splice(0, 5));
  if (level >= featureLevels.counters) {
    // An add that creates a key with a TTL, one that keeps it, and both in a transaction.
    const session = clusterIndex + entries.length + 1;
    const add = (key: string, ttlMs: number) => ({ kind: 'add', key, delta: 1, ttlMs }) as const;
    const both = { kind: 'txn', compare: [], success: [add('hits', 700), add('other', 800)], failure: [] } as const;
    entries.push([encodeOpenSession('e'.repeat(16))]);
    for (const [at, request] of [add('hits', 60_000), add('hits', 500), both].entries())
      entries.push([encodeWrite(session, at + 1, 1, request)]);
    // Jobs are added and claimed, and return when their leases are revoked.
    const revoke = fc.constantFrom(1, 2).map((id) => ({ kind: 'revokeLease', id, generation: 0 }) as const);
    const jobs = fc.sample(fc.oneof({ weight: 6, arbitrary: aJobRequest }, revoke), { numRuns: 120, seed: level });
    const writes = jobs.map((request, at) => encodeWrite(session, at + 4, at + 1, request));
    while (writes.length > 0) entries.push(writes.splice(0, 4));
  }
  if (level >= featureLevels.counterTtls) {
    const session = clusterIndex + entries.length + 1;
    entries.push([encodeOpenSession('f'.repeat(16))]);
    // The quotas drawn so far could refuse every add.
    const unlimited = { kind: 'removeQuota', prefix: '' } as const;
    // Deletes let the counters start again without a TTL.
    const remove = fc.constant({ kind: 'delete', range: { start: 'm', end: 'o' }, prev: false } as const);
    const drawn = fc.sample(fc.oneof({ weight: 5, arbitrary: aCounterRequest }, remove), { numRuns: 200, seed: level });
    const writes = [unlimited, ...drawn].map((request, at) => encodeWrite(session, at + 1, at + 1, request));
    while (writes.length > 0) entries.push(writes.splice(0, 4));
  }
  entries.push([Uint8Array.of(9, 9, 9)], [encodeEndSession(sessions[0]!), encodeEndSession(sessions[1]!)]);
  const drawn = entries.map((each, at) => ({
    // The last entry comes after the sessions' time, so that they end.
    stampMs: at === entries.length - 1 ? 2_000_000 : 1_000 * at,
    commands: each.map((bytes) => Buffer.from(bytes).toString('base64')),
    chain: 0,
  }));
  const { chains, end } = replay({ entries: drawn });
  return { level, entries: drawn.map((entry, at) => ({ ...entry, chain: chains[at]! })), end };
}
