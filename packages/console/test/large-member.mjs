// A member with much data, whose console is mounted in Express. Arguments: data directory, keys, instances, thread.
import { createConfig, createCron, createElections, createLocks, createRegistry, openPeer } from 'coterie';
import { createConsole } from 'coterie/console';
import express from 'express';

const [dataDir, keys, instances, thread] = process.argv.slice(2);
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

/** Each TTL has its own session, as separate processes would. @param {number} at */
const sessionOf = (at) => ({ ttlMs: 600_000 + Math.floor(at / 100) });
const draft = await createConfig(peer).namespace('pay').draft();
for (let item = 0; item < 1_000; item++) draft.set(`item-${item}`, item);
await repeat(30, 1, (at) => draft.set('release', at).publish({ author: 'test' }));
await repeat(Number(instances), 100, async (at) => {
  await createRegistry(peer, sessionOf(at)).register({ name: 'pay', address: '127.0.0.1', port: 1 + at });
  await createConfig(peer, sessionOf(at))
    .namespace('pay')
    .client({ instanceId: `pay-${at}` });
});
await repeat(60, 60, async (at) => {
  await createLocks(peer, sessionOf(0)).mutex(`lock-${at}`).acquire();
  await createElections(peer, sessionOf(0)).election(`election-${at}`).campaign();
  await createCron(peer, sessionOf(0)).schedule(`job-${at}`, '0 3 1 1 *', () => undefined);
});

const app = express()
  .use(express.json())
  .use('/ops/console', createConsole(peer, { open: true }));
const server = app.listen(0, '127.0.0.1', () => process.send?.(server.address() ?? {}));
