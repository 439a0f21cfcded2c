import fs from 'node:fs';
import os from 'node:os';
import { wallNow } from '@coterie/system';

/**
 * How far log time may drift from the wall clock before the anchor is written again. Downtime counts this much less.
 */
const driftMsMax = 50;

/** How far two readings of one boot time may differ. On macOS and the BSDs, `uv_uptime` counts whole seconds. */
const bootTimeErrorMsMax = 2_000;

/** Three clocks at one moment. Release 0.4.0 reads the same file, so fields keep their meaning. */
interface Anchor {
  /** The member and the term in which it led. Log time may have paused in any later term. */
  readonly owner: string;
  readonly logTimeMs: number;
  readonly wallMs: number;
  readonly uptimeMs: number;
  readonly bootId?: string | undefined;
  /** Only without a boot id. Release 0.4.0 does not write it. */
  readonly hostname?: string | undefined;
}

/** Only Linux has one. */
function readBootId(): string | undefined {
  try {
    return fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    return undefined;
  }
}

function sameBoot(a: Anchor, b: Anchor): boolean {
  if (a.bootId !== undefined || b.bootId !== undefined) return a.bootId === b.bootId;
  return a.hostname === b.hostname && Math.abs(a.wallMs - a.uptimeMs - (b.wallMs - b.uptimeMs)) <= bootTimeErrorMsMax;
}

/**
 * The file `ANCHOR`, with which a shared peer that is its cluster's only member counts the time between two hosts.
 *
 * It counts a lower bound, so nothing expires early: the uptime limits a jump of the wall clock. That is true only
 * within one boot. Another boot may be that of another machine, which was running all along with a different clock.
 * The file is never synced, because losing it only delays expiry.
 */
export class TimeAnchor {
  readonly #path: string;
  readonly #checkInPlace: () => void;
  readonly #bootId = readBootId();
  #written: Anchor | undefined;

  /** @param checkInPlace throws if the directory was deleted or replaced */
  constructor(dir: string, checkInPlace: () => void) {
    this.#checkInPlace = checkInPlace;
    this.#path = `${dir}/ANCHOR`;
  }

  /** Returns the log time at which `member` starts to lead `term`: at least `logTimeMs`. Never throws. */
  resume(member: string, term: number, logTimeMs: number): number {
    let resumedMs = logTimeMs;
    try {
      const now = this.#now(`${member} ${term}`, logTimeMs);
      const last = JSON.parse(fs.readFileSync(this.#path, 'utf8')) as Anchor;
      const elapsedMs = Math.min(now.wallMs - last.wallMs, now.uptimeMs - last.uptimeMs);
      const leastMs = Math.floor(last.logTimeMs + elapsedMs - driftMsMax);
      if (last.owner === `${member} ${term - 1}` && sameBoot(last, now) && Number.isSafeInteger(leastMs))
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

  #now(owner: string, logTimeMs: number): Anchor {
    const machine = this.#bootId === undefined ? { hostname: os.hostname() } : { bootId: this.#bootId };
    return { owner, logTimeMs, wallMs: wallNow(), uptimeMs: os.uptime() * 1_000, ...machine };
  }

  #write(owner: string, logTimeMs: number): void {
    try {
      this.#written = this.#now(owner, logTimeMs);
      this.#checkInPlace();
      fs.writeFileSync(this.#path, JSON.stringify(this.#written), { mode: 0o600 });
    } catch {
      // A full disk leaves the file empty.
    }
  }
}
