import { unref, type RecipeClock } from '../../kernel/system-clock.js';
import { sleep } from '../../kernel/waiting.js';
import type { Probe, ReadyCheck, HeartbeatCheck, Verdict } from './check.js';
import { Health, worst } from './health.js';
import { probe } from './probe.js';

/** Different reasons that are logged for one check until it passes again. */
const reasonsMax = 8;
/** Characters of a reason that is stored. */
const reasonLength = 256;

/** Receives the results of checks. */
export interface CheckListener {
  /** The combined verdict or its reason has changed. */
  changed(): void;
  /** A check has started to fail, or fails for a new reason. */
  failed(check: string, verdict: Verdict, why: unknown): void;
}

/** Runs the checks of one instance until it is closed. */
export class Checks {
  readonly #clock: RecipeClock;
  readonly #address: string;
  readonly #listener: CheckListener;
  readonly #over = new AbortController();
  readonly #verdicts: Verdict[];
  readonly #reasons: string[];
  readonly #heartbeats: { readonly at: number; readonly check: HeartbeatCheck; timer: unknown }[] = [];
  #verdict: Verdict;
  #reported: string | undefined;
  #hasPassed: boolean;

  constructor(checks: readonly ReadyCheck[], address: string, clock: RecipeClock, listener: CheckListener) {
    this.#clock = clock;
    this.#address = address;
    this.#listener = listener;
    // Registering counts as the first heartbeat.
    this.#verdicts = checks.map((check) => ('ttlMs' in check ? 'passing' : 'critical'));
    this.#reasons = checks.map(() => 'a check has no result yet');
    this.#verdict = worst(this.#verdicts);
    this.#reported = this.reason;
    this.#hasPassed = this.#verdict !== 'critical';
    for (const [at, check] of checks.entries()) {
      if ('ttlMs' in check) this.#heartbeats.push({ at, check, timer: undefined });
      else void this.#repeat(at, check);
    }
    this.alive();
  }

  get verdict(): Verdict {
    return this.#verdict;
  }

  /** The last reported failure of the worst check. */
  get reason(): string | undefined {
    return this.#verdict === 'passing' ? undefined : this.#reasons[this.#verdicts.indexOf(this.#verdict)];
  }

  /** Whether the combined verdict has ever been `passing` or `warning`. */
  get hasPassed(): boolean {
    return this.#hasPassed;
  }

  /** Records a heartbeat for the `ttl` checks. */
  alive(): void {
    if (this.#over.signal.aborted) return;
    for (const heartbeat of this.#heartbeats) {
      this.#clock.clearInterval(heartbeat.timer);
      const { at, check } = heartbeat;
      const expire = (): void => {
        this.#clock.clearInterval(heartbeat.timer);
        this.#fail(at, 'ttl', 'critical', `setStatus('passing') was not called within ${check.ttlMs} ms`);
        this.#set(at, 'critical');
      };
      heartbeat.timer = unref(this.#clock.setInterval(expire, check.ttlMs));
      this.#set(at, 'passing');
    }
  }

  close(): void {
    this.#over.abort();
    for (const { timer } of this.#heartbeats) this.#clock.clearInterval(timer);
  }

  async #repeat(at: number, check: Probe): Promise<void> {
    const { signal } = this.#over;
    const health = new Health(check);
    const reasons = new Set<unknown>();
    while (!signal.aborted) {
      const answer = await probe(check, this.#address, this.#clock, signal);
      if (signal.aborted) return;
      const isNew = health.take(answer.verdict);
      // A server that refused connections while it started may then fail for a reason that needs a fix, such as its
      // certificate. Errors of an `fn` check cannot be compared.
      const isNewReason = check.how.type !== 'fn' && !reasons.has(answer.why) && reasons.size < reasonsMax;
      if (health.verdict === 'passing') reasons.clear();
      else if (answer.verdict === health.verdict && (isNew || isNewReason)) {
        if (check.how.type !== 'fn' && reasons.size < reasonsMax) reasons.add(answer.why);
        this.#fail(at, check.how.type, answer.verdict, answer.why);
      }
      this.#set(at, health.verdict);
      await sleep(check.intervalMs, this.#clock, signal);
    }
  }

  #fail(at: number, check: string, verdict: Verdict, why: unknown): void {
    const text = why instanceof Error ? why.message : why;
    this.#reasons[at] = `${check} check: ${typeof text === 'string' ? text : 'it failed'}`.slice(0, reasonLength);
    this.#listener.failed(check, verdict, why);
  }

  #set(at: number, verdict: Verdict): void {
    this.#verdicts[at] = verdict;
    const before = this.#verdict;
    this.#verdict = worst(this.#verdicts);
    if (this.#verdict === before && this.reason === this.#reported) return;
    this.#reported = this.reason;
    this.#hasPassed ||= this.#verdict !== 'critical';
    this.#listener.changed();
  }
}
