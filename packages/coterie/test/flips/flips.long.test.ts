import { fork } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, test } from 'vitest';

const flips = Number(process.env['COTERIE_FLIPS'] ?? 60);
const seed = Number(process.env['COTERIE_FLIPS_SEED'] ?? Date.now() % 1_000_000);
const hangMs = 60_000;
const fresh = temporaryPaths();

/** Each with its share of the flips. The slow ones have less. */
const scenarios = {
  'store, at rest': 0.3,
  'store, while running': 0.4,
  'store, before a compaction': 0.08,
  'store, in the spill': 0.08,
  'member, at rest': 0.05,
  'member, while running': 0.07,
  'member, in the spill': 0.02,
};

type Outcome = 'right' | 'refused' | 'silent' | 'crashed' | 'hung';

/** Runs the trials from -1, which flips nothing. A process that LevelDB ends is replaced. */
async function outcomesOf(scenario: string, count: number): Promise<Map<number, Outcome>> {
  const root = fresh();
  fs.mkdirSync(root, { recursive: true });
  const outcomes = new Map<number, Outcome>();
  while (outcomes.size <= count) {
    const args = [root, scenario, seed, outcomes.size - 1, count].map(String);
    const child = fork(new URL('flip-process.mjs', import.meta.url), args, { execArgv: [], silent: true });
    const timer = setTimeout(() => child.kill('SIGKILL'), hangMs);
    const seen: { trial?: number; errors: string } = { errors: '' };
    child.stderr!.on('data', (text) => (seen.errors += String(text)));
    child.on('message', ({ trial, verdict }: { trial: number; verdict?: Outcome }) => {
      timer.refresh();
      seen.trial = trial;
      if (verdict !== undefined) outcomes.set(trial, verdict);
    });
    const [code, signal] = (await once(child, 'close')) as [number | null, string | null];
    clearTimeout(timer);
    if (code === 0) break;
    if (signal === null || seen.trial === undefined)
      throw new Error(`COTERIE_FLIPS_SEED=${seed}, trial ${String(seen.trial)}: ${seen.errors}`);
    if (!outcomes.has(seen.trial)) outcomes.set(seen.trial, signal === 'SIGKILL' ? 'hung' : 'crashed');
  }
  fs.rmSync(root, { recursive: true });
  return outcomes;
}

test.for(Object.entries(scenarios))(
  'a flipped bit never gives a wrong answer: %s',
  { timeout: 180_000 + 2_000 * flips },
  async ([scenario, share]) => {
    const count = Math.ceil(share * flips);
    const outcomes = await outcomesOf(scenario, count);
    expect(outcomes.get(-1), 'without a flip').toBe('right');
    outcomes.delete(-1);
    const trials = (outcome: Outcome): number[] => [...outcomes.keys()].filter((at) => outcomes.get(at) === outcome);
    const counts = [...new Set(outcomes.values())].sort().map((outcome) => `${trials(outcome).length} ${outcome}`);
    console.log(`COTERIE_FLIPS_SEED=${seed}, ${scenario}: ${counts.join(', ')}`);
    expect(outcomes.size).toBe(count);
    expect(trials('silent'), `silent trials of COTERIE_FLIPS_SEED=${seed}`).toEqual([]);
  },
);
