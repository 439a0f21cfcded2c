// A member with much data, whose console is mounted in Express. Arguments: data directory, keys, instances, thread.
import { createConfig, createCron, createElections, createLocks, createRegistry, openPeer } from 'coterie';
import { createConsole } from 'coterie/console';
import express from 'express';

const [dataDir = '', keys, instances, thread] = process.argv.slice(2);
process.on('disconnect', () => process.exit(0));
const peer = await openPeer({ name: 'a', dataDir, cluster: { id: 'large', solo: true }, thread: thread === 'true' });

/** @param {number} count @param {number} together @param {(at: number) => Promise<unknown>} step */
async function repeat(count, together, step) {
  for (let from = 0; from < count; from += together)
    await Promise.all(Array.from({ length: Math.min(together, count - from) }, (_, at) => step(from + at)));
}

// Half of the keys are in one folder, and the others in folders of 100.
await repeat(Number(keys) / 100, 20, (batch) => {
  const folder = batch % 2 === 0 ? 'flat' : `folders/${batch}`;
  const put = (/** @type {number} */ at) => peer.op.put(`${folder}/${batch * 100 + at}`, 'v'.repeat(100));
  return peer.txn({ success: Array.from({ length: 100 }, (_, at) => put(at)) }, { timeoutMs: 600_000 });
});

const session = { ttlMs: 600_000 };
const draft = await createConfig(peer).namespace('pay').draft();
for (let item = 0; item < 1_000; item++) draft.set(`item-${item}`, item);
await repeat(30, 1, (at) => draft.set('release', at).publish({ author: 'test' }));

// One process cannot run this many clients cheaply, so the records of one real instance are copied.
await createRegistry(peer, session).register({ name: 'pay', id: 'original', address: '127.0.0.1', port: 8080 });
await createConfig(peer, session).namespace('pay').client({ instanceId: 'original' });
for (const prefix of ['~recipes/service/pay/', '~config-instances/pay/']) {
  const watch = peer.watch({ prefix }, { initial: true });
  /** @type {string} */
  let record = '';
  while (record === '') record = (await watch.next()).value.events[0]?.entry.value ?? '';
  await watch.close();
  const copy = (/** @type {number} */ at) => peer.put(`${prefix}pay-${at}`, record.replace('original', `pay-${at}`));
  await repeat(Number(instances) - 1, 1_000, copy);
}
await repeat(60, 60, async (at) => {
  await createLocks(peer, session).mutex(`lock-${at}`).acquire();
  await createElections(peer, session).election(`election-${at}`).campaign();
  await createCron(peer, session).schedule(`job-${at}`, '0 3 1 1 *', () => undefined);
});

const app = express()
  .use(express.json())
  .use('/ops/console', createConsole(peer, { open: true }));
const server = app.listen(0, '127.0.0.1', () => process.send?.(server.address() ?? {}));
