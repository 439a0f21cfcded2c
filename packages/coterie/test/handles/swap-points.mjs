// Swaps ROOT/data for ROOT/restored after one of the steps that the store takes by path. Importing it hooks LevelDB in
// the importing thread. The plan is in the environment, and the steps go to ROOT/steps, so it works in a worker too.
import fs from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';

const require = createRequire(new URL('../../../store/package.json', import.meta.url));
const { ClassicLevel } = require('classic-level');
// @ts-expect-error -- this file has no declarations
const { ChainedBatch } = require('classic-level/chained-batch.js');

const quietPollsMax = 3_000;
/** @type {any} The LevelDB of the latest step. */
let level;
let callsInFlight = 0;

/** @param {string} root */
export const stepsOf = (root) => fs.readFileSync(`${root}/steps`, 'utf8').split('\n').slice(0, -1);

/** @param {string} root */
export const isSwapped = (root) => fs.existsSync(`${root}/moved`);

/** Whether LevelDB has no flush or compaction of its own to do, by the thresholds of `VersionSet::Finalize`. */
function isQuiet() {
  if (level?.status !== 'open') return true;
  const levels = String(level.getProperty('leveldb.sstables')).split('--- level').slice(1);
  const sizes = levels.map((text) => Array.from(text.matchAll(/^ \d+:(\d+)\[/gm), ([, bytes]) => Number(bytes)));
  const [zero = [], one = []] = sizes;
  const logs = fs.readdirSync(level.location).filter((name) => name.endsWith('.log'));
  const lastLine = fs.readFileSync(`${level.location}/LOG`, 'latin1').trimEnd().split('\n').at(-1) ?? '';
  const isDue = zero.length >= 4 || one.reduce((sum, bytes) => sum + bytes, 0) >= 10 * 2 ** 20;
  const tables = fs.readdirSync(level.location).filter((name) => name.endsWith('.ldb'));
  return !isDue && logs.length === 1 && tables.length === sizes.flat().length && !lastLine.includes('Compacting');
}

/** @param {string} root @param {string} step @param {number} swapAfter */
function stepEnded(root, step, swapAfter) {
  fs.appendFileSync(`${root}/steps`, `${step}\n`);
  // No check can stop work in flight. The wait blocks this thread, so that the store starts nothing meanwhile.
  if (stepsOf(root).length < swapAfter || callsInFlight > 0) return;
  for (let polls = 0; !isQuiet() && polls < quietPollsMax; polls++)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  fs.renameSync(`${root}/data`, `${root}/moved`);
  fs.renameSync(`${root}/restored`, `${root}/data`);
}

/** @param {any} owner @param {string} method */
function hook(owner, method) {
  const original = owner[method];
  owner[method] = async function (/** @type {unknown[]} */ ...args) {
    const { root, swapAfter } = JSON.parse(process.env['SWAP_PLAN'] ?? '{}');
    const db = owner === fs.promises ? undefined : (this.db ?? this);
    if (!String(db?.location ?? args[0]).startsWith(`${root}/data/store/`) || isSwapped(root))
      return original.apply(this, args);
    level = db ?? level;
    // A long journal makes the first checkpoint reopen LevelDB.
    if (method === '_write' && !stepsOf(root).includes(method)) fs.truncateSync(`${db.location}/LOG`, 2 ** 20);
    callsInFlight++;
    try {
      return await original.apply(this, args);
    } finally {
      callsInFlight--;
      stepEnded(root, method, swapAfter);
    }
  };
}

for (const method of ['open', '_close', '_batch', '_del', 'compactRange', 'approximateSize'])
  hook(ClassicLevel.prototype, method);
hook(ChainedBatch.prototype, '_write');
for (const method of ['readdir', 'link', 'writeFile']) hook(fs.promises, method);
syncBuiltinESMExports();
