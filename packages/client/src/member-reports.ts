import { onceAborted, type EngineStream } from '@coterie/kv';
import type { MemberEngine, MemberReport } from '@coterie/session';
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

/** The revision that a member has applied. */
export async function currentRevision(engine: MemberEngine): Promise<number> {
  const stream = engine.news(null);
  const report = (await stream.next().finally(() => stream.close()))?.at(-1);
  if (report === undefined) throw new CoterieError('ERR_CLOSED', { message: 'the member has stopped' });
  return report.history?.revision ?? 0;
}

/** Whether the member has stopped serving for good. */
export function hasStopped({ state }: MemberReport): boolean {
  return ['closed', 'failed', 'removed'].includes(state);
}

/** The refusal of a member, or of a shared peer's host, that runs a release before 0.9.0. */
export function whyTooOld({ name, capabilities }: MemberReport): CoterieError | undefined {
  if (capabilities?.includes('channels') === true) return undefined;
  const message =
    `member '${name}' runs a release before 0.9.0: upgrade all members and the processes of shared peers to 0.9.0 ` +
    'first, or stop them all and start them with this release';
  return new CoterieError('ERR_PROTOCOL', { message });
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
