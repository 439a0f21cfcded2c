import fs from 'node:fs';
import os from 'node:os';
import { wallNow } from '@coterie/system';

/** The clocks that outlast a process, at one moment. */
export interface ClockReading {
  readonly wallMs: number;
  readonly uptimeMs: number;
  /** Only Linux has one. */
  readonly bootId?: string | undefined;
  /** Only without a boot id. Anchors that release 0.4.0 stored lack it. */
  readonly hostname?: string | undefined;
}

/** A machine's clocks. */
export interface MachineClocks {
  /** Cheap enough for every write. */
  wallMs(): number;
  read(): ClockReading;
}

/** How far two readings of one boot time may differ. On macOS and the BSDs, `uv_uptime` counts whole seconds. */
const bootTimeErrorMsMax = 2_000;

/** A machine without a hardware clock starts in 1970, or in the year of its firmware. */
const plausibleWallMsMin = Date.UTC(2020, 0);

export const systemClocks: MachineClocks = {
  wallMs: () => wallNow(),
  read: () => {
    const bootId = ifAvailable(() => fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim());
    const uptimeMs = ifAvailable(() => os.uptime() * 1_000);
    // Without an uptime, every start counts as a reboot.
    if (uptimeMs === undefined) return { wallMs: wallNow(), uptimeMs: 0 };
    const boot = bootId === undefined ? { hostname: ifAvailable(() => os.hostname()) } : { bootId };
    return { wallMs: wallNow(), uptimeMs, ...boot };
  },
};

/** A sandbox may deny any of these. */
function ifAvailable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Without a boot id, a step of the wall clock looks like a reboot. */
export function isSameBoot(a: ClockReading, b: ClockReading): boolean {
  if (a.bootId !== undefined || b.bootId !== undefined) return a.bootId === b.bootId;
  return a.hostname === b.hostname && Math.abs(a.wallMs - a.uptimeMs - (b.wallMs - b.uptimeMs)) <= bootTimeErrorMsMax;
}

/** False for a wall clock that was certainly never set. */
export function isPlausible(wallMs: number): boolean {
  return wallMs >= plausibleWallMsMin;
}
