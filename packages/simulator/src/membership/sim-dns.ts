import type { DnsResolver } from '@coterie/peer/parts';
import type { ProcessTime, SeededRandom } from '@coterie/raft/testing';
import { FaultFamily } from '../faults/fault-family.js';
import type { Host } from './host.js';
import type { MembershipWorld } from './membership-world.js';
import { SplitViews } from './split-views.js';

/** The name of the headless service. */
export const dnsName = 'peers.test:7000';

/** A resolver keeps its behavior for up to this long. */
const behaviorMs = 8000;
/** The longest delay of a late answer: more than two timeouts of a silent name server. */
const lateMsMax = 12_000;
/** A former anchor's disk is kept for this long, because cached answers still rely on it. */
const anchorKeptMs = 20_000;
const anchorEveryMs = 1000;

/** How one host's resolver behaves for a while. */
interface Behavior {
  readonly kind: 'correct' | 'late' | 'failing' | 'empty' | 'partial' | 'stale';
  readonly untilMs: number;
  /** The addresses in a partial or stale answer. */
  readonly urls: readonly string[];
}

const faulty = ['late', 'failing', 'empty', 'partial', 'stale'] as const;

/**
 * The A records of a headless service, as each host's resolver sees them.
 *
 * Discovery does not cover views without a common peer. So every answer that has addresses includes one host, the
 * anchor, which keeps its disk. After the bootstrap, the anchor is a member.
 */
export class SimDns extends FaultFamily<MembershipWorld> {
  override readonly counts = [
    ...faulty.map((kind) => `DNS answer ${kind}`),
    'DNS views split',
    'shared peer changed sides',
  ];
  readonly #kinds: readonly Behavior['kind'][];
  readonly #behaviors = new Map<Host, Behavior>();
  /** When each host was last the anchor. */
  readonly #anchoredMs = new Map<Host, number>();
  #anchor: Host;
  #split: SplitViews | undefined;

  constructor(world: MembershipWorld, random: SeededRandom) {
    super(world, random);
    this.#anchor = random.pick(world.hosts);
    const { dnsViews } = world.membership;
    this.#kinds = (
      {
        correct: ['correct'],
        partial: ['partial'],
        split: ['correct'],
        faulty: ['correct', 'correct', 'partial', ...faulty],
      } as const
    )[dnsViews];
  }

  override start(): void {
    if (this.world.membership.dnsViews === 'split') this.#split = new SplitViews(this.world, this.#anchor, this.random);
    this.#keepAnchor();
  }

  override stop(): void {
    super.stop();
    this.#split?.end();
  }

  #keepAnchor(): void {
    const { world } = this;
    const members = world.hosts.filter((host) => world.recordOf(host) !== undefined);
    this.#anchoredMs.set(this.#anchor, world.time.now);
    const outdated = members.length > 0 && !members.includes(this.#anchor);
    if (outdated && this.#split?.viewOf(this.#anchor) === undefined) this.#anchor = this.random.pick(members);
    world.time.schedule(anchorEveryMs, () => this.#keepAnchor());
  }

  /** Whether some view depends on this host's disk and address. */
  dependsOn(host: Host): boolean {
    return host === this.#anchor || this.world.time.now - (this.#anchoredMs.get(host) ?? -Infinity) < anchorKeptMs;
  }

  resolverOf(host: Host, process: ProcessTime): DnsResolver {
    return {
      srv: () => Promise.resolve([]),
      addresses: (_, family, signal) =>
        new Promise((resolve, reject) => {
          const { kind, urls } = this.#behaviorOf(host);
          if (kind !== 'correct') this.world.counts.add(`DNS answer ${kind}`);
          const answer = (): void => {
            if (kind === 'failing' || signal.aborted) reject(new Error('SERVFAIL'));
            else if (kind === 'empty' || family === 6) resolve([]);
            else resolve([...new Set([...urls, this.#anchor.url])].map((url) => new URL(url).hostname));
          };
          this.world.time.schedule(this.random.nextInt(kind === 'late' ? lateMsMax : 20), () => process.run(answer));
        }),
    };
  }

  #behaviorOf(host: Host): Behavior {
    const { hosts, time } = this.world;
    const all = hosts.map(({ url }) => url);
    if (this.stopped) return { kind: 'correct', untilMs: 0, urls: all };
    const side = this.#split?.viewOf(host);
    if (side !== undefined) return { kind: 'partial', untilMs: 0, urls: side };
    let behavior = this.#behaviors.get(host);
    if (behavior === undefined || behavior.untilMs <= time.now) {
      const kind = this.random.pick(this.#kinds);
      const urls = all.filter((url) => kind !== 'partial' || this.random.chance(url === host.url ? 0.9 : 0.4));
      behavior = { kind, urls, untilMs: time.now + this.random.nextInt(behaviorMs) };
      this.#behaviors.set(host, behavior);
    }
    return behavior.kind === 'partial' || behavior.kind === 'stale' ? behavior : { ...behavior, urls: all };
  }
}
