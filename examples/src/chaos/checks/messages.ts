import { remoteFrom } from '../processes.js';
import type { Span } from '../reach.js';
import type { Record } from '../record.js';
import { publicationsOf, type Publication, type Publications } from './publications.js';

type Report = (fault: string) => void;

/** How much the checks of channels had to go on. */
export interface MessageCounts {
  /** The calls of `publish`, by outcome. */
  accepted: number;
  refused: number;
  unknown: number;
  /** Deliveries from one process to another. */
  delivered: number;
  /** Of those, the ones that were compared with an earlier message of the same connection. */
  ordered: number;
  fromRemote: number;
  toRemote: number;
  gaps: number;
  /** Accepted messages that a subscriber missed, and was told of by a gap. */
  missed: number;
  /** Accepted messages that a subscriber had not received when it ended, before a gap was due. */
  undecided: number;
}

/** What the subscription of one process saw. */
interface Subscription {
  readonly name: string;
  process: number | undefined;
  startNs: number;
  /** The last time at which it was certainly active. */
  endNs: number;
  /** From each report of a break until delivery resumed. */
  readonly gaps: { readonly from: number; to: number }[];
  /** The time of each message, by publisher and number, in the order of arrival. */
  readonly received: Map<number, Map<number, number>>;
}

/** A lost tail is noticed after 5 s of silence. The rest is a margin for a busy machine. */
const noticeNs = 20e9;

/** Each message arrives at most once, in the order of its publisher's connection, and is missed only within a gap. */
export function checkMessages(
  processes: ReadonlyMap<string, readonly Iterable<Record>[]>,
  stops: ReadonlyMap<string, readonly Span[]>,
  report: Report,
): MessageCounts {
  const counts: MessageCounts = {
    ...{ accepted: 0, refused: 0, unknown: 0 },
    ...{ delivered: 0, ordered: 0, fromRemote: 0, toRemote: 0 },
    ...{ gaps: 0, missed: 0, undecided: 0 },
  };
  const publications = publicationsOf([...processes.values()].flat());
  for (const own of publications.values()) for (const { outcome } of own.values()) counts[outcome]++;
  for (const [name, logs] of processes) {
    for (const log of logs) {
      const subscription = subscriptionOf(name, log, report);
      counts.gaps += subscription.gaps.length;
      checkDeliveries(subscription, publications, counts, report);
      checkHoles(subscription, publications, stops.get(name) ?? [], counts, report);
    }
  }
  return counts;
}

/** The checks pass trivially without traffic, so its absence is a fault. */
export function missingTraffic(counts: MessageCounts, hasRemoteClients: boolean): string[] {
  const needed: [string, number][] = [['in sequence between processes', counts.ordered]];
  if (hasRemoteClients)
    needed.push(['from a remote client', counts.fromRemote], ['to a remote client', counts.toRemote]);
  return needed.filter(([, count]) => count === 0).map(([what]) => `no message was delivered ${what}`);
}

function subscriptionOf(name: string, log: Iterable<Record>, report: Report): Subscription {
  const seen: Subscription = { name, process: undefined, startNs: Infinity, endNs: 0, gaps: [], received: new Map() };
  for (const record of log) {
    if (record.t !== 'subscribed' && record.t !== 'gap' && record.t !== 'message') continue;
    seen.endNs = record.ns;
    if (record.t === 'subscribed') {
      seen.process = record.process;
      seen.startNs = record.ns;
    } else if (record.t === 'gap') {
      if (seen.gaps.at(-1)?.to !== Infinity) seen.gaps.push({ from: record.ns, to: Infinity });
      if (record.resumed) seen.gaps.at(-1)!.to = record.ns;
    } else {
      const { publisher, n, ns } = record;
      const times = seen.received.get(publisher) ?? new Map<number, number>();
      if (times.has(n)) report(`${name}: message ${n} of ${publisher} arrived twice`);
      else seen.received.set(publisher, times.set(n, ns));
    }
  }
  return seen;
}

function checkDeliveries(
  { name, process = 0, received }: Subscription,
  publications: Publications,
  counts: MessageCounts,
  report: Report,
): void {
  for (const [publisher, times] of received) {
    const latest = new Map<number | undefined, number>();
    for (const n of times.keys()) {
      const { outcome, connection } = publications.get(publisher)?.get(n) ?? {};
      const what = `${name}: message ${n} of ${publisher}`;
      if (outcome === undefined) report(`${what} arrived, but was never published`);
      if (outcome === 'refused') report(`${what} arrived, but was refused`);
      const before = latest.get(connection);
      if (before !== undefined && before > n) report(`${what} arrived after message ${before}`);
      else if (connection !== undefined) latest.set(connection, n);
      if (publisher === process) continue;
      counts.delivered++;
      if (before !== undefined) counts.ordered++;
      if (publisher >= remoteFrom) counts.fromRemote++;
      if (process >= remoteFrom) counts.toRemote++;
    }
  }
}

/**
 * A gap explains a missing message only if it was still open after the call of `publish`, and began in time: before
 * the connection's next message arrived, or within `noticeNs` if none did. Otherwise any later fault would excuse it.
 */
function checkHoles(
  { name, startNs, endNs, gaps, received }: Subscription,
  publications: Publications,
  stops: readonly Span[],
  counts: MessageCounts,
  report: Report,
): void {
  for (const [publisher, own] of publications) {
    const nextArrivalNs = new Map<number | undefined, number>();
    for (const [n, publication] of [...own].reverse()) {
      const { calledNs, outcome, connection } = publication;
      const arrivalNs = received.get(publisher)?.get(n);
      if (arrivalNs !== undefined && connection !== undefined) nextArrivalNs.set(connection, arrivalNs);
      if (arrivalNs !== undefined || outcome !== 'accepted' || calledNs < startNs || calledNs > endNs) continue;
      const dueNs = nextArrivalNs.get(connection) ?? noticedBy(publication, stops);
      if (gaps.some(({ from, to }) => from <= dueNs && calledNs <= to)) counts.missed++;
      else if (dueNs > endNs) counts.undecided++;
      else report(`${name}: message ${n} of ${publisher} is missing without a gap`);
    }
  }
}

/** A stopped subscriber notices nothing until it continues. */
function noticedBy({ settledNs }: Publication, stops: readonly Span[]): number {
  let dueNs = settledNs + noticeNs;
  for (const { from, to } of stops) if (from <= dueNs) dueNs = Math.max(dueNs, to + noticeNs);
  return dueNs;
}
