// Uses a store while it may open no more files, and says how that went as JSON. Started with a low `ulimit -n`.
import { closeSync, openSync } from 'node:fs';
import { openStore } from '@coterie/mvcc';

const [dir = ''] = process.argv.slice(2);
const options = { logger: /** @type {const} */ (false), dir, limits: { checkpointBytes: 1024 * 1024 } };

/** Takes all descriptors but some. @param {number} spare @returns {() => void} gives them back */
function takeAll(spare) {
  /** @type {number[]} */
  const held = [];
  try {
    for (;;) held.push(openSync('/dev/null', 'r'));
  } catch {
    for (const file of held.splice(0, spare)) closeSync(file);
  }
  return () => {
    for (const file of held) closeSync(file);
  };
}

/** @param {Promise<unknown>} call @returns {Promise<unknown>} its value, or the code of its error */
const outcome = (call) => call.catch((/** @type {{ code?: string }} */ error) => error.code ?? String(error));

const first = await openStore(options);
await first.put('kept', 'yes');
await first.close();

const starts = new Set();
for (let spare = 0; spare < 24; spare += 3) {
  const giveBack = takeAll(spare);
  const start = openStore(options).then((store) => store.close());
  starts.add((await outcome(start)) ?? 'opened');
  giveBack();
  const store = await openStore(options);
  if ((await store.get('kept'))?.value !== 'yes') starts.add('lost');
  await store.close();
}

const store = await openStore(options);
// The log has its thread now.
await store.put('kept', 'still');
const giveBack = takeAll(0);
const failures = new Set();
const value = 'x'.repeat(10_000);
setTimeout(giveBack, 500);
for (let at = 0; at < 1500; at++) {
  const code = await outcome(store.put(`key ${at}`, value).then(() => undefined));
  if (code === undefined) continue;
  failures.add(code);
  await new Promise((resolve) => setTimeout(resolve, 20));
  at--;
}
const { entries } = await store.range({ prefix: 'key ' }, { keysOnly: true });
await store.close();
console.log(JSON.stringify({ starts: [...starts].sort(), failures: [...failures], keys: entries.length }));
