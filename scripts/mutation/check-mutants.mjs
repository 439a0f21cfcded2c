// Puts one deliberate bug after the other into the simulated stack and shows by which seed, and by which check, each is
// found: first the one that is recorded for it, then N fresh ones, and where none of these finds it, others up to
// --seeds. The first that finds it counts only if nothing is wrong in its world without the mutant. One that hangs
// finds nothing.
import fs from 'node:fs';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { writeMutableBundle } from './mutable-bundle.mjs';
import { mutants } from './mutants.mjs';
import { WorldProcess } from './world-process.mjs';

/** @typedef {import('./mutants.mjs').Mutant} Mutant */

const usage = `Usage: npm run sim -- --mutants [options]

Injects deliberate bugs that the simulator must find. See docs/internals/simulator.md.

  --only NAME[,NAME]   run only these mutants (default: all)
  --every N            run every Nth mutant; --seed selects which (default: 1)
  --fresh N            also try N new seeds per mutant and report how many find it (default: 0)
  --seeds N            most seeds to try if the recorded one does not find a mutant (default: 100)
  --seed S             first new seed (default: from the clock)
  --jobs J             number of processes (default: 2)
  -h, --help           print this text`;

/** @param {string} reason @returns {never} */
function refuse(reason) {
  console.error(`sim: ${reason} (see npm run sim -- --mutants --help)`);
  process.exit(2);
}

function readOptions() {
  try {
    return parseArgs({
      options: {
        mutants: { type: 'boolean', default: true },
        only: { type: 'string', default: mutants.map(({ name }) => name).join() },
        every: { type: 'string', default: '1' },
        fresh: { type: 'string', default: '0' },
        seeds: { type: 'string', default: '100' },
        seed: { type: 'string', default: String(Date.now() % 1e9) },
        jobs: { type: 'string', default: '2' },
        help: { type: 'boolean', short: 'h', default: false },
      },
    }).values;
  } catch (error) {
    return refuse(/** @type {Error} */ (error).message.replace(/\n.*/s, ''));
  }
}

const values = readOptions();
if (values.help) {
  console.log(usage);
  process.exit(0);
}

/** @param {'every' | 'fresh' | 'seeds' | 'seed' | 'jobs'} name @returns {number} */
function count(name, least = 0) {
  const value = Number(values[name]);
  if (Number.isSafeInteger(value) && value >= least) return value;
  return refuse(`--${name} takes a whole number of at least ${least}, not '${values[name]}'`);
}

const [first, fresh, seeds, jobs] = [count('seed'), count('fresh'), count('seeds'), count('jobs', 1)];
const every = count('every', 1);

const bundle = fileURLToPath(new URL(`../../build/mutants-${process.pid}.mjs`, import.meta.url));

/** Mutants with the same seed and world share one run without a mutant. @type {Map<string, Promise<unknown>>} */
const controls = new Map();

/** @param {WorldProcess} sound @param {number} seed @param {Mutant['world']} world */
async function passes(sound, seed, world) {
  const key = JSON.stringify([seed, world]);
  if (!controls.has(key)) controls.set(key, sound.problemOf(seed, world));
  return (await controls.get(key)) === '';
}

/** `at 1.234 s: log matching: a holds …` @param {string} problem */
const checkOf = (problem) => problem.replace(/^at \S+ s: /, '').replace(/^(.{1,40}?): .*|^(.{70}).*/s, '$1$2');

/**
 * @param {Mutant} mutant
 * @param {WorldProcess} broken has the mutant
 * @param {WorldProcess} sound has none
 * @returns {Promise<{ found: boolean, text: string }>}
 */
async function look(mutant, broken, sound) {
  /** @type {{ seed: number, problem: string }[]} */
  const findings = [];
  const tryOut = async (/** @type {number} */ seed) => {
    const problem = await broken.problemOf(seed, mutant.world);
    if (problem === '' || problem === undefined) return;
    // Some mutants keep state from earlier seeds, so a seed that will be recorded must also fail in a new process.
    if (findings.length === 0 && seed !== mutant.seed && !(await broken.problemOf(seed, mutant.world))) return;
    const proven = findings.length > 0 || (await passes(sound, seed, mutant.world));
    if (proven) findings.push({ seed, problem });
  };
  await tryOut(mutant.seed);
  const moved = findings.length > 0 ? '' : `; seed ${mutant.seed} finds it no more: put another one into mutants.mjs`;
  const known = findings.length;
  for (let i = 0; i < fresh; i++) await tryOut(first + i);
  const rate = fresh > 0 ? `; ${findings.length - known} of ${fresh} fresh seeds from ${first}` : '';
  for (let i = fresh; findings.length === 0 && i < seeds; i++) await tryOut(first + i);
  const [finding] = findings;
  if (finding === undefined) return { found: false, text: `by no seed from ${first} on${rate}` };
  return { found: true, text: `seed ${finding.seed}: ${checkOf(finding.problem)}${rate}${moved}` };
}

const names = values.only.split(',');
const unknown = names.filter((name) => !mutants.some((mutant) => mutant.name === name));
if (unknown.length > 0) refuse(`there is no mutant ${unknown.join(', ')}`);
const chosen = mutants.filter(({ name }) => names.includes(name)).filter((_, at) => (at + first) % every === 0);
const waiting = [...chosen];
let survivors = 0;
async function work() {
  const sound = new WorldProcess(bundle);
  for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
    const started = performance.now();
    const broken = new WorldProcess(bundle, mutant.name);
    const { found, text } = await look(mutant, broken, sound);
    broken.close();
    const seconds = ((performance.now() - started) / 1000).toFixed(0).padStart(3);
    if (!found) survivors++;
    console.log(`${found ? 'found   ' : 'SURVIVES'} ${mutant.name.padEnd(32)} ${seconds} s  ${text}`);
  }
  sound.close();
}
process.on('exit', () => fs.rmSync(bundle, { force: true }));
await writeMutableBundle(bundle);
await Promise.all(Array.from({ length: jobs }, work));
console.log(`${chosen.length} mutants, ${survivors} not found; ${Math.round(performance.now() / 1000)} s`);
process.exitCode = survivors === 0 ? 0 : 1;
