import fs from 'node:fs';
import os from 'node:os';
import { wallNow } from '@coterie/system';

/**
 * How far log time may drift from the wall clock before the anchor is written again. Downtime counts this much less.
 */
const driftMsMax = 50;

/** Three clocks at one moment. */
interface Anchor {
  /** The member and the term in which it led. Log time may have paused in any later term. */
  readonly owner: string;
  readonly logTimeMs: number;
  readonly wallMs: number;
  readonly uptimeMs: number;
  readonly bootId?: string | undefined;
}

/** Only Linux has one. Without it, a reboot shows only in a smaller uptime. */
function readBootId(): string | undefined {
  try {
    return fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    return undefined;
  }
}

/**
 * The file `ANCHOR`, with which a shared peer that is its cluster's only member counts the time between two hosts.
 *
 * It counts a lower bound, so nothing expires early: the uptime limits a jump of the wall clock, and after a reboot
 * only the time since the boot counts. The file is never synced, because losing it only delays expiry.
 */
export class TimeAnchor {
  readonly #path: string;
  readonly #bootId = readBootId();
  #written: Anchor | undefined;

  constructor(dir: string) {
    this.#path = `${dir}/ANCHOR`;
  }

  /** Returns the log time at which `member` starts to lead `term`: at least `logTimeMs`. Never throws. */
  resume(member: string, term: number, logTimeMs: number): number {
    let resumedMs = logTimeMs;
    try {
      const [wallMs, uptimeMs] = [wallNow(), os.uptime() * 1_000];
      const last = JSON.parse(fs.readFileSync(this.#path, 'utf8')) as Anchor;
      const ranMs = Math.max(0, logTimeMs - last.logTimeMs);
      const newBoot = last.bootId !== undefined && this.#bootId !== undefined && last.bootId !== this.#bootId;
      const upMs = newBoot || uptimeMs < last.uptimeMs ? ranMs + uptimeMs : uptimeMs - last.uptimeMs;
      const leastMs = Math.floor(last.logTimeMs + Math.min(wallMs - last.wallMs, upMs) - driftMsMax);
      if (last.owner === `${member} ${term - 1}` && Number.isSafeInteger(leastMs))
        resumedMs = Math.max(logTimeMs, leastMs);
    } catch {
      // The file is missing or torn.
    }
    this.#write(`${member} ${term}`, resumedMs);
    return resumedMs;
  }

  /**
   * Call it before a write. Log time can pause while the system sleeps, and later leases must not be charged for that.
   */
  keep(logTimeMs: number | undefined): void {
    const last = this.#written;
    if (last === undefined || logTimeMs === undefined) return;
    if (Math.abs(wallNow() - last.wallMs - (logTimeMs - last.logTimeMs)) > driftMsMax)
      this.#write(last.owner, logTimeMs);
  }

  #write(owner: string, logTimeMs: number): void {
    try {
      this.#written = { owner, logTimeMs, wallMs: wallNow(), uptimeMs: os.uptime() * 1_000, bootId: this.#bootId };
      fs.writeFileSync(this.#path, JSON.stringify(this.#written), { mode: 0o600 });
    } catch {
      // A full disk leaves the file empty.
    }
  }
}
