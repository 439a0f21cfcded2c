import { CoterieError } from '@coterie/errors';
import type { MemberReport } from '@coterie/session';
import type { ClusterHistory } from './cluster-history.js';
import { readReport } from './member-reports.js';
import type { MemberLink } from './ports.js';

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
    if (!(error instanceof CoterieError) || error.code !== 'ERR_PERMISSION') throw error;
  });
  const report = await readReport(link, signal);
  return epoch === history.epoch && isBehind(report) ? report : undefined;
}
