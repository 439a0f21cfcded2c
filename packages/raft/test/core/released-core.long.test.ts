// `RAFT_TWIN_STEPS` and `SIM_SEED` set the size and the first seed.
import fs from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { installRelease, lastRelease } from '../../../coterie/test/released/released-build.mjs';
import type { RaftCore } from '../../src/core/core.js';
import { plantedDifferences } from './planted-differences.js';
import { Difference } from './twin-core.js';
import { runTwins } from './twin-run.js';

const stepsWanted = Number(process.env['RAFT_TWIN_STEPS'] ?? 300_000);
const firstSeed = Number(process.env['SIM_SEED'] ?? 1);

let folder: string;
beforeAll(() => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-core-'));
  installRelease(lastRelease, folder);
});
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

/** Loads a copy of the stored core, with its text edited. */
function releasedCore(edit = (text: string) => text): typeof RaftCore {
  const stored = path.join(folder, 'node_modules/@coterie/raft/dist');
  const copy = fs.mkdtempSync(stored);
  for (const file of fs.readdirSync(stored).filter((name) => name.endsWith('.js')))
    fs.writeFileSync(path.join(copy, file), edit(fs.readFileSync(path.join(stored, file), 'utf8')));
  return createRequire(import.meta.url)(path.join(copy, 'index.js')).RaftCore;
}

function compare(Released: typeof RaftCore, seed: number, stepsMin: number): number {
  let steps = 0;
  while (steps < stepsMin) steps += runTwins(Released, seed++);
  return steps;
}

test(
  `the core behaves like the last release for ${stepsWanted} random steps`,
  { timeout: 60_000 + stepsWanted },
  () => {
    expect(compare(releasedCore(), firstSeed, stepsWanted)).toBeGreaterThanOrEqual(stepsWanted);
  },
);

test.each(plantedDifferences)(
  'the comparison with the core of the last release detects an injected change: %s',
  { timeout: 300_000 },
  (_, text, replacement) => {
    const Changed = releasedCore((source) => source.replace(text, replacement));
    expect(() => compare(Changed, 1, 300_000)).toThrow(Difference);
  },
);
