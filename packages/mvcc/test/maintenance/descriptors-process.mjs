// Runs out of file descriptors whenever LevelDB touches a file of some kind. Started with a low `ulimit -n`.
import assert from 'node:assert/strict';
import { appendFileSync, closeSync, openSync, watch } from 'node:fs';
import { clearInterval } from 'node:timers';
import { setTimeout as sleep } from 'node:timers/promises';
import { openStore } from '@coterie/mvcc';
import { classicOrderedStores, closeQuietly } from '@coterie/store';

const [dir = ''] = process.argv.slice(2);
const level = `${dir}/store/store-1/kv`;
const options = { logger: /** @type {const} */ (false), dir, limits: { checkpointBytes: 16 << 20 } };
let store = await openStore(options);
/** @type {Map<string, string>} */
const model = new Map();
/** @type {number[]} */
const held = [];
let count = 0;

function takeAll() {
  try {
    for (;;) held.push(openSync('/dev/null', 'r'));
  } catch {
    // None is left.
  }
}

async function write() {
  const [key, value] = [`key ${(++count * 37) % 101}`, `${count}`.padEnd(300_000)];
  try {
    await store.put(key, value);
    model.set(key, value);
  } catch (error) {
    assert.match(String(/** @type {{ code?: string }} */ (error).code), /NO_SPACE|OVERLOADED/, String(error));
    await sleep(20);
  }
}

/** Writes until the shortage has begun. @param {RegExp} file @param {() => Promise<unknown>} during */
async function shortage(file, during) {
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  /** @type {Promise<unknown> | undefined} */
  let ended;
  const watcher = watch(level, (_, name) => {
    if (timer !== undefined || !file.test(String(name))) return;
    takeAll();
    timer = setInterval(takeAll, 1);
    ended = during().finally(() => {
      watcher.close();
      clearInterval(timer);
      for (const each of held.splice(0)) closeSync(each);
    });
  });
  while (ended === undefined) await write();
  await ended;
}

for (const file of [/\.log$/, /\.ldb$/, /^MANIFEST/, /^LOG\.old$/, /\.dbtmp$/, /\.ldb$/]) {
  // The next checkpoint reopens LevelDB.
  if (/old|tmp/.test(file.source)) appendFileSync(`${level}/LOG`, Buffer.alloc(3 << 20));
  await shortage(file, () => sleep(500));
  for (let more = 0; more < 60; more++) await write();
}
// Closing does not wait for descriptors.
await shortage(/\.log$/, () => sleep(500).then(() => store.close()));
store = await openStore(options);
for (const [key, value] of model) assert.ok((await store.get(key))?.value === value, key);
await store.close();

// Apply may be the first to read a table, and cannot wait.
let ordered = await classicOrderedStores.open(`${dir}/tables`);
for (const key of ['a', 'b', 'c']) {
  const batch = ordered.batch();
  if (key !== 'c') batch.put(key, Uint8Array.of(1));
  await new Promise((resolve) => batch.write({ sync: true }, resolve));
  await closeQuietly(ordered);
  ordered = await classicOrderedStores.open(`${dir}/tables`);
}
ordered.retryWith?.((act) => act());
for (const key of ['a', 'b']) {
  takeAll();
  assert.ok(ordered.getSync(key, undefined));
}
for (const each of held) closeSync(each);
await closeQuietly(ordered);
console.log(model.size);
