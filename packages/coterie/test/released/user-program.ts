// What an application does with the released packages, with the types that it names. It is compiled only, against the
// declarations of each build: only an upgrade step of the changelog may change it.
import {
  closeOnSignals,
  cmp,
  CoterieError,
  inspectDataDir,
  op,
  openPeer,
  recoverCluster,
  restoreBackup,
  type ClusterOptions,
  type Entry,
  type ErrorCode,
  type Kv,
  type Lease,
  type ListenOptions,
  type Logger,
  type MemberInfo,
  type Peer,
  type PeerClosed,
  type PeerOptions,
  type PeerStatus,
  type QuotaInfo,
  type RangeResult,
  type WatchBatch,
} from 'coterie';
import { openStore, restoreStore, type KvStore, type OpenStoreOptions } from '@coterie/mvcc';
import { createReadStream, createWriteStream } from 'node:fs';
import { createServer } from 'node:http';

interface Session {
  readonly user: string;
  readonly seen: number;
}

const silent = (): void => undefined;
const logger: Logger = { debug: silent, info: silent, warn: silent, error: silent };

export async function peers(): Promise<Peer> {
  const addresses: Record<string, string> = { a: 'ws://127.0.0.1:7001', b: 'ws://127.0.0.1:7002' };
  const cluster: ClusterOptions = { id: 'orders', insecure: false, peers: addresses };
  const listen: ListenOptions = { port: 7001, host: '127.0.0.1' };
  const times = { heartbeatMs: 100, electionTimeoutMs: 1000, requestTimeoutMs: 10_000, closeTimeoutMs: 5000 };
  const leases = { leaseReads: true, leaseDriftPercent: 10, leaderPriority: 1 };
  const options: PeerOptions = { name: 'a', dataDir: './data/a', listen, cluster, logger, ...times, ...leases };
  await openPeer({ ...options, dataDir: './data/b', limits: { historyRevisions: 10 }, advertise: 'ws://a:1' });
  await openPeer({ ...options, listen: { server: createServer(), path: '/coterie' } });
  const peer: Peer = await openPeer({ name: 'one', dataDir: './data/one', cluster: { id: 'alone', solo: true } });
  await peer.ready({ timeoutMs: 1000, signal: AbortSignal.timeout(1000) });
  const { state, role, leader, term, members }: PeerStatus = peer.status();
  const healthy: readonly MemberInfo[] = members.filter((member) => member.healthy && member.voter);
  logger.info({ state, role, leader, term, healthy: healthy.length }, 'open');
  for await (const { revision, appliedIndex } of peer.statusChanges({ signal: AbortSignal.timeout(1) }))
    if (revision > appliedIndex) break;
  await peer.quotas.set({ prefix: 'p/', bytes: 1 << 20 });
  const quotas: readonly QuotaInfo[] = await peer.quotas.list();
  await peer.quotas.remove({ prefix: quotas[0]?.prefix });
  await peer.transferLeadership({ to: 'b' });
  const { stateHash, compactRevision } = await peer.diagnostics();
  logger.debug({ chain: stateHash.chain, compactRevision }, 'figures');
  closeOnSignals([peer], { timeoutMs: 1000 });
  void peer.closed.then(({ reason, error }: PeerClosed) => logger.warn({ reason, code: error?.code }, 'closed'));
  return peer.unref().ref();
}

export async function keys(kv: Kv): Promise<number> {
  const { revision } = await kv.put('a', '1', { ttlMs: 1000, prev: true });
  const swapped = await kv.put('a', '2', { ifRevision: revision });
  if (!swapped.ok) logger.info({ current: swapped.current?.value }, 'somebody was faster');
  const entry: Entry | undefined = await kv.get('a', { consistency: 'serializable', minRevision: revision });
  const page: RangeResult<Entry> = await kv.range({ prefix: 'a', gt: 'a' }, { limit: 10, reverse: true });
  for await (const { key, version } of kv.iterate({ all: true })) logger.debug({ key, version }, 'entry');
  await kv.delete({ gte: 'a', lt: 'b' }, { prev: true });
  const counted = await kv.add('n', 1, { min: 0, max: 10 });
  const { succeeded, results } = await kv.txn({
    compare: [cmp.value('a', '==', '2'), cmp.version('b', '==', 0)],
    success: [op.put('a', '3'), op.get('a'), op.range({ prefix: 'c' }), op.delete('d'), op.add('n', 1)],
    failure: [op.txn({ success: [op.get('a')] })],
  });
  const sessions: Kv<string, Session> = kv.namespace('s/').withEncoding<Session>({ value: 'json' });
  const { value } = await sessions.update('x', (was) => ({ user: 'x', seen: (was?.seen ?? 0) + 1 }));
  const lease: Lease = await kv.lease({ ttlMs: 10_000, keepAlive: true });
  await kv.put('leased', '', { lease });
  const watch = kv.watch({ prefix: 'a' }, { fromRevision: revision, prev: true, overflow: 'resume' });
  await watch.ready;
  for await (const batch of watch) if (deletes(batch) > 0) break;
  await lease.revoke();
  await kv.compact(revision, { physical: true });
  kv.onClose(async () => lease.close());
  return succeeded ? results.length + page.entries.length + counted.value + (value?.seen ?? 0) : (entry?.version ?? 0);
}

const deletes = (batch: WatchBatch): number => batch.events.filter(({ type }) => type === 'delete').length;

export async function stores(): Promise<void> {
  const options: OpenStoreOptions = { dir: './data/store', durability: 'os', requestTimeoutMs: 1000, logger };
  const store: KvStore = await openStore(options);
  await store.backup(createWriteStream('backup'), { timeoutMs: 1000 });
  await store.close();
  await restoreStore(createReadStream('backup'), { dir: './data/other', bumpRevisions: 5 });
  const cluster = { id: 'restored', solo: true } as const;
  await restoreBackup(createReadStream('backup'), { dataDir: './data/x', name: 'x', cluster });
  logger.info({ report: await inspectDataDir({ dataDir: './data/x' }), recover: typeof recoverCluster }, 'recovery');
}

/** What is done about an error depends on its code. */
export function shownTo(error: unknown): string {
  if (!(error instanceof CoterieError)) return 'unexpected';
  const code: ErrorCode = error.code;
  if (code === 'ERR_COMPACTED') return 'read again';
  return error.retryable ? 'try again' : (error.outcome ?? error.message);
}
