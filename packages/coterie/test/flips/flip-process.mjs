// Runs the flips of one scenario, in a process of its own because LevelDB can abort or hang on a damaged table.
// Arguments: ROOT SCENARIO SEED FROM TO. A trial with a negative number flips nothing.
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { openPeer } from 'coterie';
import { openStore } from 'coterie/mvcc';
import { MemoryNetwork } from 'coterie/raft';
import { areOrders, churn, judge, padding, readers, refused, replaceOrders, steps } from './orders.mjs';

/** @typedef {import('./orders.mjs').Kv} Kv */
/** @typedef {import('./orders.mjs').Verdict} Verdict */
/** @typedef {{ kv: Kv, close: () => Promise<unknown> }} Opened */

const [root = '', scenario = '', seed, from, to] = process.argv.slice(2);
const [host = '', when = ''] = scenario.split(', ');
const dir = path.join(root, 'trial');
/** The directory that gets the flip. */
const victim = path.join(dir, 'c');
const common = { logger: /** @type {const} */ (false), requestTimeoutMs: 20_000, limits: { checkpointBytes: 250_000 } };

/** @returns {Promise<Opened>} */
async function openSingle() {
  const kv = await openStore({ ...common, dir: victim });
  return { kv, close: () => kv.close() };
}

/** @returns {Promise<Opened>} */
async function openThree() {
  const network = new MemoryNetwork();
  const peers = { a: 'memory://a', b: 'memory://b', c: 'memory://c' };
  const opening = Object.entries(peers).map(([name, advertise]) =>
    openPeer({
      ...common,
      ...{ name, advertise, dataDir: path.join(dir, name), transport: network.transport() },
      ...{ cluster: { id: 'shop', peers }, electionTimeoutMs: 300 },
    }),
  );
  const close = () => Promise.allSettled(opening.map(async (peer) => (await peer).close()));
  try {
    const members = await Promise.all(opening);
    await Promise.all(members.map((member) => member.ready()));
    return { kv: /** @type {Kv} */ (members[2]), close };
  } catch (error) {
    await close();
    throw error;
  }
}

const open = host === 'store' ? openSingle : openThree;

/** @param {(kv: Kv) => Promise<unknown>} work */
async function session(work) {
  const { kv, close } = await open();
  await work(kv);
  await close();
}

/** @param {string} base */
async function prepare(base) {
  fs.rmSync(dir, { recursive: true, force: true });
  for (const step of steps) await session((kv) => step(kv).then(() => churn(kv)));
  // A start verifies the newest 16 MiB, so the orders must be older than that. An iteration pauses within the padding.
  const megabytes = { 'at rest': 20, 'in the spill': 4 }[when] ?? 0;
  await session(async (kv) => {
    for (let count = 0; count < megabytes; count++) await kv.put(`padding/${count}`, padding);
    if (megabytes > 0) await churn(kv);
  });
  await session(async () => undefined);
  fs.renameSync(dir, base);
}

/** @param {string} folder */
const namesIn = (folder) => fs.readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort();

/**
 * The parts of the tables with orders that are not padding: keys, small values, filters, indexes and footers.
 * @param {string} folder
 */
function targetsIn(folder) {
  const run = Buffer.from(padding.slice(0, 64));
  return namesIn(folder).flatMap((name) => {
    const file = path.join(folder, name);
    const bytes = name.endsWith('.ldb') ? fs.readFileSync(file) : Buffer.alloc(0);
    const spans = [];
    for (let start = bytes.includes('orders/') ? 0 : bytes.length; start < bytes.length;) {
      const found = bytes.indexOf(run, start);
      const end = found < 0 ? bytes.length : found;
      spans.push({ name, start, length: end - start });
      for (start = end; bytes[start] === run[0];) start++;
    }
    return spans;
  });
}

/** @param {number} trial @returns {(below: number) => number} */
function randomOf(trial) {
  let state = (Math.imul(Number(seed), 0x9e3779b1) + Math.imul(trial + 1, 0x85ebca6b)) | 0;
  return (below) => {
    for (const shift of [15, 13, 16]) state = Math.imul(state ^ (state >>> shift), 0x2c1b3c6d) + 1;
    return Math.floor(((state >>> 0) / 2 ** 32) * below);
  };
}

/**
 * Chooses the table first, because the small ones have the newer versions, whose loss is hardest to notice.
 * @param {ReturnType<typeof targetsIn>} targets
 * @param {(below: number) => number} random
 */
function choose(targets, random) {
  const names = [...new Set(targets.map(({ name }) => name))];
  const name = names[random(names.length)];
  const spans = targets.filter((span) => span.name === name);
  let at = random(spans.reduce((sum, { length }) => sum + length, 0));
  for (const span of spans) {
    if (at < span.length) return { name: span.name, at: span.start + at, bit: 1 << random(8) };
    at -= span.length;
  }
  throw new Error('no table has an order');
}

/** @param {string} file @param {{ at: number, bit: number }} place */
function flip(file, { at, bit }) {
  const byte = Buffer.alloc(1);
  const descriptor = fs.openSync(file, 'r+');
  fs.readSync(descriptor, byte, 0, 1, at);
  fs.writeSync(descriptor, Uint8Array.of(byte.readUInt8() ^ bit), 0, 1, at);
  fs.closeSync(descriptor);
}

/** Tables never change, so only those that may get a flip are copied. */
function copyBase() {
  const exposed = new Set(targets.map(({ name }) => path.join(victim, name)));
  fs.rmSync(dir, { recursive: true, force: true });
  for (const name of namesIn(base)) {
    const [source, target] = [path.join(base, name), path.join(dir, name)];
    if (fs.statSync(source).isDirectory()) fs.mkdirSync(target, { recursive: true });
    else if (name.endsWith('.ldb') && !exposed.has(target)) fs.linkSync(source, target);
    else fs.copyFileSync(source, target);
  }
}

/**
 * Replaces the orders while an iteration has not reached them, and damages the table that keeps their old values.
 * @param {Kv} kv
 * @param {(folder: string) => void} damage
 */
async function iterateOverSpill(kv, damage) {
  const entries = [];
  let damaged = false;
  for await (const entry of kv.iterate({ gte: 'a', lt: 'z' }, { reverse: true })) {
    if (entry.key.startsWith('orders/')) entries.push(entry);
    if (damaged) continue;
    await replaceOrders(kv);
    for (let count = 0; !damaged; count++) {
      if (count === 200) throw new Error('the spill has no table');
      await kv.put(`padding/${count % 4}`, padding);
      await sleep(20);
      const spill = namesIn(victim).find((name) => path.basename(name) === 'spill');
      damaged = spill !== undefined && count > 2 && targetsIn(path.join(victim, spill)).length > 0;
      if (damaged) damage(path.join(victim, String(spill)));
    }
  }
  return areOrders(entries.reverse());
}

/** Writes around the orders until LevelDB has merged their table. @param {Kv} kv @param {string} file */
async function compact(kv, file) {
  for (let count = 0; fs.existsSync(file); count++) {
    if (count === 200) throw new Error('the table was not merged');
    await Promise.all([kv.put('a', padding), kv.put('z', '')]);
    await sleep(10);
  }
  return true;
}

/** @param {number} trial @returns {Promise<Verdict[]>} */
async function run(trial) {
  const random = randomOf(trial);
  const read = Object.values(readers)[random(Object.keys(readers).length)] ?? (() => []);
  /** @param {string} folder @returns {string} the damaged file */
  const damage = (folder) => {
    try {
      const place = choose(when === 'at rest' ? targets : targetsIn(folder), random);
      if (trial >= 0) flip(path.join(folder, place.name), place);
      return path.join(folder, place.name);
    } catch (error) {
      // LevelDB has just merged a table.
      if (when !== 'at rest' && /** @type {any} */ (error).code === 'ENOENT') return damage(folder);
      throw error;
    }
  };
  copyBase();
  if (when === 'at rest') damage(victim);
  let opened = await open().catch(refused);
  if (opened === 'refused') return [opened];
  try {
    if (when === 'in the spill') return [await judge(iterateOverSpill(opened.kv, damage))];
    if (when === 'while running') damage(victim);
    if (when === 'before a compaction') {
      await judge(compact(opened.kv, damage(victim)));
      await opened.close();
      opened = await open().catch(refused);
      if (opened === 'refused') return [opened];
    }
    return await Promise.all(read(opened.kv));
  } finally {
    if (opened !== 'refused') closing = opened.close;
  }
}

/** @param {object} message */
const send = (message) => new Promise((sent) => process.send?.(message, undefined, {}, sent));

const base = path.join(root, 'base');
if (!fs.existsSync(base)) await prepare(base);
const targets = targetsIn(path.join(base, 'c'));
/** @type {(() => Promise<unknown>) | undefined} It follows the verdict, which a crash in the close must not hide. */
let closing;
for (let trial = Number(from); trial < Number(to); trial++) {
  await send({ trial });
  const verdicts = await run(trial);
  await send({ trial, verdict: ['silent', 'refused', 'right'].find((each) => verdicts.some((one) => one === each)) });
  await closing?.().catch(refused);
  closing = undefined;
}
process.exit(0);
