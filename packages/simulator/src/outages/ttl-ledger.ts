import type { RawEvent } from '@coterie/kv';
import { putOf } from '../clients/requests.js';
import type { SimMember } from '../sim-member.js';
import type { SimWorld } from '../sim-world.js';

/** Stamps are whole ms, and each leader's first one is above the last. */
const roundingMs = 20;
const call = { timeoutMs: 0 };

/** A key with a TTL of its own, or on a lease that nothing renews. Times are true ones. */
interface TimedKey {
  readonly ttlMs: number;
  readonly leased: boolean;
  readonly sentAtMs: number;
  /** The ledger's `downMs` when it was sent. */
  readonly downBeforeMs: number;
  readonly underCorrectClock: boolean;
  ackedAtMs: number;
}

/** Checks TTLs against true time, which no member knows. */
export class TtlLedger {
  readonly tally = { operations: 0, acked: 0, reads: 0 };
  readonly #world: SimWorld;
  readonly #keys = new Map<string, TimedKey>();
  /** The time for which there has certainly been no leader. */
  #downMs = 0;

  constructor(world: SimWorld) {
    this.#world = world;
    world.counts.declare(['key expired', 'lease expired', 'lease outlived its TTL', 'expired key looked up']);
    world.events.on('revision', (_, events) => events.forEach((event) => this.#checkEarly(event)));
    world.events.on('raft', (member, { type }) => type === 'applied' && this.#checkSessions(member));
  }

  wasDown(ms: number): void {
    this.#downMs += Math.max(0, ms);
  }

  /** Writes a new key. @returns its name, once it is acknowledged */
  async write(member: SimMember, wanted: Pick<TimedKey, 'ttlMs' | 'leased' | 'underCorrectClock'>): Promise<string> {
    const { time } = this.#world;
    const { ttlMs, leased } = wanted;
    const key = `${leased ? 'leased' : 'token'}/${this.#keys.size}`;
    const timed = { ...wanted, sentAtMs: time.now, downBeforeMs: this.#downMs, ackedAtMs: Infinity };
    this.#keys.set(key, timed);
    this.tally.operations++;
    const granted = leased ? await member.engine.write({ kind: 'grantLease', id: 0, ttlMs }, call) : undefined;
    const expiry = granted?.kind === 'grantLease' ? { lease: granted.id } : { ttlMs };
    await member.engine.write({ ...putOf(key, 'x'), ...expiry }, call);
    timed.ackedAtMs = time.now;
    this.tally.acked++;
    return key;
  }

  /** Those of these keys whose own TTL ended at least `ms` ago, the latest first: a leader deletes it last. */
  expired(keys: readonly string[], ms: number): readonly string[] {
    const endOf = (key: string): number => this.#keys.get(key)!.ackedAtMs + this.#keys.get(key)!.ttlMs;
    return keys
      .filter((key) => !this.#keys.get(key)!.leased && endOf(key) + ms <= this.#world.time.now)
      .sort((a, b) => endOf(b) - endOf(a));
  }

  /** Looks up a key that has expired, as for a one-time token. The call waits for a leader. */
  async checkGone(member: SimMember, key: string, how: 'linearizable' | 'lease' | 'delete'): Promise<void> {
    const { engine } = member;
    let served: boolean;
    this.tally.operations++;
    if (how === 'delete') {
      this.#world.leases.deleting(key);
      const result = await engine.write({ kind: 'delete', range: { start: key, end: `${key}\0` }, prev: true }, call);
      served = result.kind === 'delete' && result.ok && result.deleted > 0;
    } else served = (await engine.get({ key, consistency: how }, call)).entry !== undefined;
    if (member.dead) return;
    this.tally[how === 'delete' ? 'acked' : 'reads']++;
    this.#world.counts.add('expired key looked up');
    const { ackedAtMs, ttlMs } = this.#keys.get(key)!;
    const lateMs = Math.round(this.#world.time.now - ackedAtMs - ttlMs);
    if (served) this.#world.report(`late: ${member.name} serves ${key} (${how}) ${lateMs} ms after its end`);
  }

  #checkEarly(event: RawEvent): void {
    const timed = event.type === 'delete' && event.reason === 'expired' ? this.#keys.get(event.key) : undefined;
    if (timed === undefined || event.type !== 'delete') return;
    const { counts, time } = this.#world;
    const { ttlMs, leased, sentAtMs, downBeforeMs, underCorrectClock } = timed;
    const downMs = this.#downMs - downBeforeMs;
    counts.add(leased ? 'lease expired' : 'key expired');
    if (leased && downMs > ttlMs) counts.add('lease outlived its TTL');
    const usedMs = Math.round(time.now - sentAtMs - (leased ? downMs : 0));
    if (usedMs + roundingMs >= ttlMs || !(leased || underCorrectClock)) return;
    this.#world.report(`early: ${event.key} expires after ${usedMs} of its ${ttlMs} ms`);
  }

  /** A run has a leader for less time than a session may be idle. */
  #checkSessions({ name, engine }: SimMember): void {
    const machine = engine.replica?.machine;
    const [session] = machine?.expiredSessions(machine.logTimeMs()) ?? [];
    if (session !== undefined) this.#world.report(`early: session ${session} has run out on ${name}`);
  }
}
