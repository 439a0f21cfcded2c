import { remoteFrom } from '../processes.js';
import type { Record } from '../record.js';

/** A call of `publish`. */
export interface Publication {
  readonly calledNs: number;
  settledNs: number;
  outcome: 'accepted' | 'refused' | 'unknown';
  /** Messages of one publisher with the same number used the same connection. Undefined if that is not certain. */
  connection: number | undefined;
}

/** By the publishing process, and then by the message's number, in call order. */
export type Publications = ReadonlyMap<number, ReadonlyMap<number, Publication>>;

/**
 * Collects what each process has published.
 *
 * A member's own handle has one connection for life. A remote client does not expose its connection, but its
 * subscription reports each loss as a gap. So two messages shared a connection if no gap began or was open between the
 * call of the first and the end of the second.
 */
export function publicationsOf(logs: readonly Iterable<Record>[]): Publications {
  const all = new Map<number, Map<number, Publication>>();
  for (const log of logs) {
    const own = new Map<number, Publication>();
    let isRemote = false;
    let gaps = 0;
    let isInGap = false;
    const current = (): number | undefined => (isRemote ? (isInGap ? undefined : gaps) : 0);
    for (const record of log) {
      if (record.t === 'subscribed') {
        all.set(record.process, own);
        isRemote = record.process >= remoteFrom;
      } else if (record.t === 'gap') {
        gaps++;
        isInGap = !record.resumed;
        if (isRemote) for (const each of own.values()) if (each.settledNs === Infinity) each.connection = undefined;
      } else if (record.t === 'publish') {
        own.set(record.n, { calledNs: record.ns, settledNs: Infinity, outcome: 'unknown', connection: current() });
      } else if (record.t === 'published') {
        Object.assign(own.get(record.n)!, { settledNs: record.ns, outcome: record.outcome });
      }
    }
  }
  return all;
}
