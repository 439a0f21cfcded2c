import { setTimeout as sleep } from 'node:timers/promises';
import { inFolder, type MicroRow, type Suite, type SuiteOptions } from '../suite.js';
import { canRun } from '../systems/server-process.js';
import { table } from '../table.js';
import { type ExpirySystem, redisBinary, startPeer, startRedis } from './expiry-systems.js';

const sizes = { '100k': 100_000, '1m': 1_000_000 };
const quickKeys = 10_000;
const systems = { coterie: startPeer, redis: startRedis };
const writers = 1_000;
const value = 'v'.repeat(100);
const expiryMsMax = 600_000;

interface ExpiryRow extends MicroRow {
  readonly putsPerSec: number;
  readonly putStallMs: number;
  readonly rssMiB: number;
  /** From the common deadline until the last key is deleted. */
  readonly goneMs: number;
  readonly stallMs: number;
}

/** As long as the key of a web session. */
const keyOf = (at: number): string => `sessions/${(Math.imul(at, 0x9e3779b1) >>> 0).toString(16).padEnd(32, '-')}`;

/** Puts keys that are all due at `dueAt`. @returns puts per second */
async function fill(system: ExpirySystem, keys: number, dueAt: number, signal: AbortSignal): Promise<number> {
  const started = performance.now();
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      signal.throwIfAborted();
      await system.put(keyOf(next++), value, Math.max(100, Math.ceil(dueAt - performance.now())));
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
  return keys / ((performance.now() - started) / 1_000);
}

async function untilEmpty(system: ExpirySystem, signal: AbortSignal): Promise<void> {
  const until = performance.now() + expiryMsMax;
  while ((await system.count()) > 0) {
    if (performance.now() > until) throw new Error(`keys are left after ${expiryMsMax} ms`);
    await sleep(2, undefined, { signal });
  }
}

async function measure(system: ExpirySystem, name: string, keys: number, signal: AbortSignal): Promise<ExpiryRow> {
  // The deadline must come after the last put, so a warm-up estimates how long the puts take.
  const estimate = await fill(system, Math.min(keys, 50_000), 0, signal);
  await untilEmpty(system, signal);
  system.takeStallMs();
  const putsPerSec = await fill(system, keys, performance.now() + 3_000 + (3_000 * keys) / estimate, signal);
  const putStallMs = system.takeStallMs();
  const rssMiB = system.rssBytes() / 2 ** 20;
  const notes = [await system.inspect?.()];
  const leftMs = Math.max(0, await system.ttl(keyOf(keys - 1)));
  const dueAt = performance.now() + leftMs;
  if ((await system.count()) < keys) notes.push('INVALID: keys expired before the measurement began');
  await sleep(Math.max(0, leftMs - 500), undefined, { signal });
  system.takeStallMs();
  await untilEmpty(system, signal);
  const goneMs = performance.now() - dueAt;
  return {
    case: `expiry of ${keys.toLocaleString('en-US')} keys`,
    system: name,
    putsPerSec,
    putStallMs,
    rssMiB,
    goneMs,
    opsPerSec: keys / (goneMs / 1_000),
    usPerOp: (goneMs * 1_000) / keys,
    stallMs: system.takeStallMs(),
    note: notes.filter((note) => note !== undefined).join('; '),
  };
}

function print(rows: readonly ExpiryRow[], options: SuiteOptions): void {
  const head = ['case', 'system', 'puts/s', 'put stall ms', 'RSS MiB', 'gone after ms', 'expiries/s', 'stall ms'];
  const lines = rows.map((row) => {
    const figures = [row.putsPerSec, row.putStallMs, row.rssMiB, row.goneMs, row.opsPerSec, row.stallMs];
    return [row.case, row.system, ...figures.map((n) => (n === 0 ? '' : Math.round(n).toLocaleString('en-US')))];
  });
  options.print(table([head, ...lines]));
  for (const row of rows) if (row.note) options.print(`${row.case}, ${row.system}: ${row.note}`);
}

/** Keys that are due at the same moment, on one durable server. */
export const expirySuite: Suite = {
  summary: 'keys with a TTL that are due together: a solo peer beside Redis with appendfsync always',
  cases: Object.keys(sizes),
  systems: Object.keys(systems),
  async run(options) {
    const chosen = Object.entries(sizes).flatMap(([name, keys]) => (options.cases?.has(name) === false ? [] : keys));
    const rows: ExpiryRow[] = [];
    for (const keys of options.quick ? [quickKeys] : chosen) {
      for (const [name, start] of Object.entries(systems)) {
        if (options.systems?.has(name) === false) continue;
        if (name === 'redis' && !canRun(redisBinary)) {
          options.print(`redis is skipped: install ${redisBinary}, or name the program in REDIS_BIN`);
          continue;
        }
        await inFolder(options, async (folder) => {
          const system = await start(folder);
          rows.push(await measure(system, name, keys, options.signal).finally(() => system.close()));
        });
      }
    }
    print(rows, options);
    return { rows };
  },
};
