import { it } from 'vitest';
import { checkLateCommits } from './late-commits.js';

const firstSeed = Number(process.env['SIM_SEED'] ?? 1);
const seeds = Array.from({ length: 3 }, (_, at) => firstSeed + at);

it.each(seeds)('late commits leave no silent hole (seed %i)', (seed) => checkLateCommits(seed, 30, 250), 120_000);
