import { onceAborted, type CallControl, type EngineStream, type VersionsPage, type VersionsRequest } from '@coterie/kv';
import { keyAlone, type KeyRange } from '@coterie/kv/commands';
import { memberCapabilities, type MemberEngine, type MemberReport } from '@coterie/session';
import type { MemberLink } from './ports.js';
import { CoterieError, hasCode } from '@coterie/errors';
import type { ClusterHistory } from './cluster-history.js';

/** Reads a member's current status. If the member hangs, the connection's keep-alive ends the wait. */
export async function readReport(link: MemberLink, signal: AbortSignal): Promise<MemberReport> {
  signal.throwIfAborted();
  const stream = link.engine.news(null);
  const unlisten = onceAborted(signal, () => stream.close());
  try {
    const report = (await stream.next())?.at(-1);
    if (report === undefined) throw new Error('it has stopped');
    return report;
  } finally {
    unlisten();
    stream.close();
  }
}

/** The revision that a member has applied. Release 0.2.0 reports it only in its status, which may lag slightly. */
export async function currentRevision(engine: MemberEngine): Promise<number> {
  const stream = engine.news(null);
  const history = (await stream.next().finally(() => stream.close()))?.at(-1)?.history;
  return history?.revision ?? Number((await engine.status(null, {}))['revision'] ?? 0);
}

/** Whether the member has stopped serving for good. */
export function hasStopped({ state }: MemberReport): boolean {
  return ['closed', 'failed', 'removed'].includes(state);
}

/** What the member of each connection has announced. An upgrade restarts the member, and so ends the connection. */
const announced = new WeakMap<MemberEngine, readonly string[]>();

/** Only the first check of a connection asks the member. */
async function hasCapability(engine: MemberEngine, name: keyof typeof memberCapabilities): Promise<boolean> {
  if (!announced.has(engine)) {
    const stream = engine.news(null);
    const report = (await stream.next().finally(() => stream.close()))?.at(-1);
    if (report === undefined) throw new CoterieError('ERR_CLOSED', { message: 'the member has stopped' });
    announced.set(engine, report.capabilities ?? []);
  }
  return announced.get(engine)!.includes(name);
}

/**
 * Checks that the member of a connection has a capability.
 *
 * @throws CoterieError ERR_FEATURE_LEVEL that names the required release; ERR_CLOSED
 */
export async function requireCapability(engine: MemberEngine, name: keyof typeof memberCapabilities): Promise<void> {
  if (await hasCapability(engine, name)) return;
  const message = `the connected member does not support ${name}, which needs release ${memberCapabilities[name]} or newer`;
  throw new CoterieError('ERR_FEATURE_LEVEL', { message });
}

/**
 * Confirms the end of a read of this range. A member up to release 0.4.0 also reports an end when it shuts down. It
 * refuses new reads by then, so an answer to one more proves that the end was real.
 *
 * @throws CoterieError ERR_CLOSED if the read must be resumed
 */
export async function confirmEnd(engine: MemberEngine, range: KeyRange, control: CallControl = {}): Promise<void> {
  if (await hasCapability(engine, 'completeReads')) return;
  const firstKey = { range, limit: 1, reverse: false, keysOnly: true, countOnly: false };
  await engine.range({ ...firstKey, consistency: 'serializable' }, control);
}

/** Reads a page of a key's history, and confirms the last one. */
export async function readVersions(
  engine: MemberEngine,
  request: VersionsRequest,
  control: CallControl,
): Promise<VersionsPage> {
  const page = await engine.versions!(request, control);
  if (page.next === undefined) await confirmEnd(engine, keyAlone(request.key), control);
  return page;
}

/**
 * Detects that all members' disks were put back to an earlier copy, which keeps the cluster's uid. A member that
 * reports a lower revision may only lag, so a linearizable read decides.
 *
 * @returns the member's report, if the cluster is behind what this client has seen
 */
export async function rolledBack(
  history: ClusterHistory,
  link: MemberLink,
  reported: MemberReport,
  signal: AbortSignal,
): Promise<MemberReport | undefined> {
  const { revision: seen, epoch } = history;
  // A member that is joining or rebuilding reports revision 0.
  const isBehind = (report: MemberReport): boolean =>
    !history.differs(report) && (report.history?.revision ?? 0) > 0 && report.history!.revision < seen;
  if (reported.leader === undefined || !isBehind(reported)) return undefined;
  // Any client may look up a lease, whatever keys it may read.
  await link.engine.lease({ id: Number.MAX_SAFE_INTEGER }, { timeoutMs: 1_000 }).catch((error: unknown) => {
    if (!hasCode(error, 'ERR_PERMISSION')) throw error;
  });
  const report = await readReport(link, signal);
  return epoch === history.epoch && isBehind(report) ? report : undefined;
}

export async function readAll<T>(stream: EngineStream<T>): Promise<readonly T[]> {
  const items: T[] = [];
  for (let more = await stream.next(); more !== undefined; more = await stream.next()) items.push(...more);
  return items;
}
