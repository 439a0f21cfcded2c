import { hasCode, toPlainError, type CoterieError } from '@coterie/errors';
import type { EngineStream } from '@coterie/kv';
import { memberCapabilities, type MemberReport } from '@coterie/session';
import type { PeerStatus } from '../api/engine.js';
import type { PeerEngine } from '../calls/peer-engine.js';
import { otherClusterPeers } from '../metrics/gauges.js';

/** Streams what a client needs of its member's status: now, and after each change. */
export function memberReports(engine: PeerEngine): EngineStream<MemberReport> {
  const stream = engine.statuses(null);
  let sent = '';
  let sentUid: number | undefined;
  return {
    next: async () => {
      for (;;) {
        const latest = (await stream.next())?.at(-1);
        if (latest === undefined) return undefined;
        const { report, text } = reportOf(latest, engine.refusal);
        const { history } = engine;
        // The status changes with every heartbeat, but the fields that a client uses rarely do.
        if (text === sent && history?.uid === sentUid) continue;
        sent = text;
        sentUid = history?.uid;
        return [{ ...report, history }];
      }
    },
    close: () => stream.close(),
  };
}

/** The part of a report that follows from the status, and its JSON. */
interface StatusReport {
  readonly report: Omit<MemberReport, 'history'>;
  readonly text: string;
}

/** Caches the result per status, because every client receives the same one. */
const reportOfStatus = new WeakMap<PeerStatus, StatusReport>();

function reportOf(status: PeerStatus, stop: CoterieError | undefined): StatusReport {
  const known = reportOfStatus.get(status);
  if (known !== undefined) return known;
  const { name, state, leader, members, featureLevel, doubt, problems, noSpace } = status;
  const outsiders = otherClusterPeers(status);
  const report: StatusReport['report'] = {
    name,
    state,
    featureLevel,
    capabilities: memberCapabilities,
    ...(leader === undefined ? problems && { problems } : { leader }),
    ...(doubt === undefined ? {} : { refusal: doubt }),
    // No other member can serve the client, so it should not wait for one.
    ...(hasCode(stop, 'ERR_CORRUPT') && stop.isOnlyCopy && { refusal: toPlainError(stop) }),
    ...(noSpace && { noSpace: noSpace.message }),
    ...(status.catchingUp && leader !== name && { lags: true }),
    ...(outsiders.length === 0 ? {} : { outsiders }),
    members: members.map((member) => ({ name: member.name, url: member.url, voter: member.voter })),
  };
  const made = { report, text: JSON.stringify(report) };
  reportOfStatus.set(status, made);
  return made;
}
