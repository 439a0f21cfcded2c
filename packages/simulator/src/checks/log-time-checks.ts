import type { AppendBatch } from '@coterie/raft';
import type { SimMember } from '../sim-member.js';
import type { ExpectedLog } from './expected-log.js';

/** The offset of the stamp, a little-endian f64, in a batch of commands. See raft's `node/entry-batch.ts`. */
const stampAt = 1;
/** An append follows its stamp immediately, and stamps are whole ms. */
const toleranceMs = 5;

/** One leader of one term. */
interface Leadership {
  readonly term: number;
  /** Log time when it began to stamp; unknown before its first stamp. */
  baseMs: number | undefined;
  /** Its first stamp, and the time of that. */
  first: { readonly stampMs: number; readonly atMs: number } | undefined;
}

/** The most log time that a process may assume: the newest stamp, plus its own clock while it had a leader. */
interface Ceiling {
  ms: number;
  atMs: number;
  /** The term of its last known leader, and whether it still has that leader. */
  term: number;
  led: boolean;
}

/**
 * Whether a leader's next entry may include the time of an outage, which the outages world checks against true time. An
 * only voter counts it in its first stamp, and any other leader before it stamps calls.
 */
function countsOutage({ keepsAnchor, engine }: SimMember, lead: Leadership): boolean {
  const node = engine.replica?.node;
  if (!keepsAnchor || lead.first !== undefined) return false;
  return node?.logTimeMs() === undefined || node.cluster.conf.voters.length === 1;
}

/**
 * Checks that log time never decreases along the log, advances with the clocks of members that have a leader, and
 * pauses without one. A TTL that ends early loses data, and one that never ends leaks it.
 *
 * Stamps are read from the entries that leaders append, and compared with the state machines' log time.
 */
export class LogTimeChecks {
  readonly #report: (problem: string) => void;
  readonly #leads = new WeakMap<SimMember, Leadership>();
  /** By index and term of its entry. */
  readonly #stamps = new Map<number, { readonly term: number; readonly stampMs: number }[]>();
  /** The log time as of each applied entry. */
  readonly #applied = new Map<number, number>();
  readonly #ceilings = new Map<SimMember, Ceiling>();
  #newestMs = 0;
  #last = { index: 0, logTimeMs: 0 };

  constructor(report: (problem: string) => void) {
    this.#report = report;
  }

  leads(member: SimMember, term: number): void {
    this.#leads.set(member, { term, baseMs: undefined, first: undefined });
  }

  /** A member's leader changed, to 0 for none. A term's leadership is continuous, even if its messages are lost. */
  follows(member: SimMember, term: number, leader: number): void {
    const known = this.#ceilings.get(member);
    const atMs = member.process.now;
    const ceiling = known ?? { ms: Math.max(this.#newestMs, this.#noted(member)), atMs, term: 0, led: false };
    // Whether the time since counts depends on who leads next.
    if (!ceiling.led && leader === 0 && known !== undefined) return;
    if (ceiling.led || (leader !== 0 && ceiling.term === term)) ceiling.ms += atMs - ceiling.atMs;
    ceiling.atMs = atMs;
    ceiling.led = leader !== 0;
    if (ceiling.led) ceiling.term = term;
    this.#ceilings.set(member, ceiling);
  }

  /** A new leader continues from the log time that another process has reported. */
  adopts(member: SimMember): void {
    const ceilingNow = ([{ process }, { ms, atMs, led }]: [SimMember, Ceiling]): number =>
      ms + (led ? process.now - atMs : 0);
    const ms = Math.max(...[...this.#ceilings].map(ceilingNow));
    Object.assign(this.#ceilings.get(member) ?? {}, { ms, atMs: member.process.now });
  }

  /** The log time that the previous process may have saved for this one. */
  #noted(member: SimMember): number {
    let ms = 0;
    for (const [other, ceiling] of this.#ceilings) {
      if (other.name !== member.name || other === member) continue;
      ms = Math.max(ms, ceiling.ms + (ceiling.led ? other.process.now - ceiling.atMs : 0));
      this.#ceilings.delete(other);
    }
    return ms;
  }

  appended(member: SimMember, expectedLog: ExpectedLog, { entries }: AppendBatch): void {
    const lead = this.#leads.get(member);
    if (expectedLog.leads === 0 || lead?.term !== expectedLog.leads) return;
    for (const { index, term, kind, data } of entries) {
      if (kind !== 'normal' || term !== lead.term) continue;
      const stampMs = new DataView(data.buffer, data.byteOffset, data.byteLength).getFloat64(stampAt, true);
      const versions = this.#stamps.get(index);
      if (versions === undefined) this.#stamps.set(index, [{ term, stampMs }]);
      else versions.push({ term, stampMs });
      if (!countsOutage(member, lead)) this.#check(member, lead, index, stampMs);
      this.#raise(stampMs);
    }
  }

  /** Any member may have seen this stamp. */
  #raise(stampMs: number): void {
    this.#newestMs = Math.max(this.#newestMs, stampMs);
    for (const [member, ceiling] of this.#ceilings) {
      if (member.dead) continue;
      ceiling.ms = Math.max(ceiling.ms, stampMs - (ceiling.led ? member.process.now - ceiling.atMs : 0));
    }
  }

  applied(member: SimMember, index: number, term: number): void {
    const logTimeMs = member.engine.replica?.machine.logTimeMs() ?? 0;
    const stampMs = this.#stamps.get(index)?.find((version) => version.term === term)?.stampMs;
    const known = this.#applied.get(index) ?? stampMs;
    if (known !== undefined && known !== logTimeMs)
      this.#report(`log time: ${member.name} is at ${logTimeMs} as of entry ${index}, which is of ${known}`);
    this.#applied.set(index, logTimeMs);
    if (index < this.#last.index) return;
    if (logTimeMs < this.#last.logTimeMs)
      this.#report(`log time: it goes back from ${this.#last.logTimeMs} to ${logTimeMs} at entry ${index}`);
    this.#last = { index, logTimeMs };
  }

  #check(member: SimMember, lead: Leadership, index: number, stampMs: number): void {
    const { now } = member.process;
    // At its first stamp, it has applied all entries of earlier terms and no stamp of its own.
    lead.baseMs ??= member.engine.replica?.machine.logTimeMs() ?? 0;
    lead.first ??= { stampMs, atMs: now };
    const { first, baseMs, term } = lead;
    const min = Math.max(baseMs, first.stampMs + (now - first.atMs) - toleranceMs);
    const ceiling = this.#ceilings.get(member);
    const max = ceiling === undefined ? Infinity : ceiling.ms + (now - ceiling.atMs) + toleranceMs;
    if (stampMs >= min && stampMs <= max) return;
    this.#report(
      `log time: ${member.name}, leader of term ${term}, stamps entry ${index} with ${stampMs}; ` +
        `by its clock, and for as long as it had a leader, it is from ${min} to ${max}`,
    );
  }
}
