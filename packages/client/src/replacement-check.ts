import { isRestoredUid, type MemberReport } from '@coterie/session';
import type { AddressBook } from './address-book.js';
import type { ClusterHistory } from './cluster-history.js';
import { readReport, hasStopped } from './member-reports.js';
import type { ClientPorts, FoundMember, MemberLink } from './ports.js';

/** How long the client's own cluster may be without a leader before another can replace it: an election or restart. */
export const replaceAfterMs = 3_000;
/**
 * The same, if one of its members still runs and the other cluster was bootstrapped rather than restored. That may be
 * a restarted founder without a disk, while the client's cluster is about to regain its quorum.
 */
export const strayAfterMs = 30_000;
/** How often an address that may be a load balancer is dialled, to reach different members behind it. */
const balancerDials = 8;

/**
 * Decides when the client moves to a cluster that may succeed its own (see `maySucceed`). The move is final, so the
 * client first asks every address it knows whether its own cluster still runs.
 */
export class ReplacementCheck {
  readonly #ports: ClientPorts;
  readonly #addresses: AddressBook;
  readonly #history: ClusterHistory;
  #surveying = false;

  constructor(ports: ClientPorts, addresses: AddressBook, history: ClusterHistory) {
    this.#ports = ports;
    this.#addresses = addresses;
    this.#history = history;
  }

  /**
   * @param other the report of the other cluster's member, which answered at `url`
   * @returns undefined if the client may move there, or a member of its own cluster that has a leader
   * @throws Error with the reason why the client must stay without such a member
   */
  async check(url: string, other: MemberReport, signal: AbortSignal): Promise<FoundMember | undefined> {
    const refusal = (why: string): Error =>
      new Error(`it belongs to another cluster (uid ${other.history?.uid}), ${why}`);
    if (!this.#addresses.vouchesFor(url, other.name)) throw refusal('at the address of a former member');
    const { voters } = this.#addresses;
    const waited = (ms = replaceAfterMs): boolean => this.#history.leaderlessMs >= ms;
    const inPlace = hasAllVoters(other, voters);
    const tooEarly = "and this client's cluster may still elect a leader";
    if (this.#surveying || (!inPlace && !waited())) throw refusal(tooEarly);
    this.#surveying = true;
    const { led, leaderless } = await this.#survey(signal).finally(() => (this.#surveying = false));
    if (led !== undefined) return led;
    signal.throwIfAborted();
    const running = voters.filter((voter) => leaderless.has(voter));
    const patienceMs = isRestored(other) ? replaceAfterMs : strayAfterMs;
    if (2 * running.length > voters.length || (leaderless.size > 0 && !waited(patienceMs))) throw refusal(tooEarly);
    return undefined;
  }

  /** Looks for the running members of the client's cluster, until one of them has a leader. */
  async #survey(until: AbortSignal): Promise<{ led: FoundMember | undefined; leaderless: ReadonlySet<string> }> {
    let led: FoundMember | undefined;
    const leaderless = new Set<string>();
    const end = new AbortController();
    const signal = AbortSignal.any([end.signal, until]);
    const ask = async (url: string): Promise<void> => {
      for (let left = this.#addresses.mayBalance(url) ? balancerDials : 1; left > 0 && !signal.aborted; left--) {
        const found = await this.#dial(url, signal);
        if (found === undefined) return;
        const { link, report } = found;
        const own = !this.#history.differs(report) && !hasStopped(report);
        if (own && report.leader !== undefined && led === undefined) {
          led = found;
          end.abort();
          return;
        }
        if (own) leaderless.add(report.name);
        link.close();
      }
    };
    await Promise.all(this.#addresses.all.map(ask));
    return { led, leaderless };
  }

  async #dial(url: string, signal: AbortSignal): Promise<{ link: MemberLink; report: MemberReport } | undefined> {
    let link: MemberLink | undefined;
    try {
      link = await this.#ports.dial(url, signal);
      return { link, report: await readReport(link, signal) };
    } catch {
      link?.close();
      return undefined;
    }
  }
}

/** Whether the member's cluster was started by a restore or a forced recovery. */
function isRestored({ history }: MemberReport): boolean {
  return isRestoredUid(history?.uid ?? 0);
}

/** Whether the member's cluster has taken the place of all these voters, which are then not about to return. */
function hasAllVoters({ members }: MemberReport, voters: readonly string[]): boolean {
  return voters.length > 0 && voters.every((voter) => members.some(({ name }) => name === voter));
}

/**
 * Whether another cluster can be the successor of the client's own. If not, it is most likely a wiped founder that has
 * bootstrapped again, and the disks of the other members still hold the data. No length of an outage changes that.
 */
export function maySucceed(own: AddressBook, other: MemberReport): boolean {
  return isRestored(other) || hasAllVoters(other, own.voters) || own.inMemory;
}
