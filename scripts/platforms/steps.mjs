// `steps.mjs STEP` runs one step of `npm run platforms` in the working directory, and exits with 0 if it passes.
import { openPeer, openSharedPeer, restoreBackup } from 'coterie';
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { clusterOf, load, lockServer, run, solo, stepCommand, valueOf } from './processes.mjs';
import { windowsSteps } from './windows-steps.mjs';

/** @param {import('coterie').Kv} kv @param {number} count */
async function assertLoaded(kv, count) {
  let found = 0;
  for await (const { key, value } of kv.iterate({ prefix: 'k/' })) {
    assert.equal(value, valueOf(Number(key.slice(2))));
    found++;
  }
  assert.equal(found, count);
}

/** @type {Record<string, (...args: string[]) => Promise<void>>} */
const steps = {
  async version() {
    const runtime = ['bun', 'deno'].find((name) => name in process.versions) ?? 'node';
    console.log(`${runtime} ${process.versions[runtime]} on ${process.platform}`);
  },

  async 'write and die'() {
    await load(await openPeer(solo), 500);
    fs.writeFileSync('acknowledged', '');
    process.kill(process.pid, 'SIGKILL');
  },

  async 'open in use'() {
    await assert.rejects(openPeer(solo), { code: 'ERR_DATA_DIR_IN_USE' });
  },

  async 'kill and reopen'() {
    const { printed } = await run(stepCommand('write and die'));
    assert.ok(fs.existsSync('acknowledged'), printed);
    const peer = await openPeer(solo);
    await assertLoaded(peer, 500);
    assert.deepEqual(await run(stepCommand('open in use')), { code: 0, printed: '' });
    await peer.close();
  },

  async 'engine thread'() {
    const threaded = await openPeer({ ...solo, thread: true });
    await load(threaded, 500);
    await threaded.close();
    const peer = await openPeer(solo);
    await assertLoaded(peer, 500);
    await peer.close();
  },

  async 'host and die'() {
    const shared = await openSharedPeer(solo);
    fs.writeFileSync('hosting', '');
    while ((await shared.get('k/250')) === undefined) await sleep(5);
    process.kill(process.pid, 'SIGKILL');
  },

  async 'shared peer'() {
    let ended = false;
    const host = run(stepCommand('host and die')).finally(() => (ended = true));
    while (!ended && !fs.existsSync('hosting')) await sleep(20);
    const shared = await openSharedPeer(solo);
    assert.ok(!ended && !shared.peer, ended ? (await host).printed : 'both processes host the peer');
    await load(shared, 500);
    await host;
    await assertLoaded(shared, 500);
    assert.ok(shared.peer);
    await shared.close();
  },

  async 'load, backup and restore'() {
    const peer = await openPeer(solo);
    await load(peer, 30_000);
    await peer.compact((await peer.put('last', '')).revision, { physical: true, timeoutMs: 120_000 });
    await peer.backup(fs.createWriteStream('backup'));
    await peer.close();
    const copy = { ...solo, dataDir: 'restored' };
    await restoreBackup(fs.createReadStream('backup'), copy);
    for (const options of [solo, copy]) {
      const reopened = await openPeer(options);
      await assertLoaded(reopened, 30_000);
      await reopened.close();
    }
  },

  async 'wiped member'() {
    const optionsOf = await clusterOf('a', 'b', 'c');
    // The log is cut early, so only a snapshot can bring the member back.
    const limits = { checkpointBytes: 1 << 20, heldLogBytes: 1 << 20, trailingBytes: 1 << 16 };
    const open = (/** @type {string} */ name) => openPeer({ ...optionsOf(name), limits });
    const [a, b, c] = await Promise.all([open('a'), open('b'), open('c')]);
    await Promise.all([a.ready(), b.ready(), c.ready()]);
    await c.close();
    fs.rmSync('data/c', { recursive: true });
    await load(a, 3000);
    const wiped = await open('c');
    await wiped.ready({ timeoutMs: 120_000 });
    await assertLoaded(wiped, 3000);
    assert.notEqual(fs.readFileSync('data/c/store/CURRENT', 'utf8'), 'store-1\n', 'a snapshot replaced the store');
    await Promise.all([a.close(), b.close(), wiped.close()]);
  },

  async 'lagging member'() {
    const optionsOf = await clusterOf('a', 'b', 'c');
    const open = (/** @type {string} */ name) => openPeer(optionsOf(name));
    const [a, b, c] = await Promise.all([open('a'), open('b'), open('c')]);
    await Promise.all([a.ready(), b.ready(), c.ready()]);
    await c.close();
    // The leader keeps little in memory for an absent member, so it reads these entries back from its log.
    await load(a, 500);
    const lagging = await open('c');
    await lagging.ready({ timeoutMs: 60_000 });
    await assertLoaded(lagging, 500);
    assert.equal(fs.readFileSync('data/c/store/CURRENT', 'utf8'), 'store-1\n', 'no snapshot was needed');
    await Promise.all([a.close(), b.close(), lagging.close()]);
  },

  async 'show arguments'(...args) {
    fs.writeFileSync('seen', JSON.stringify({ args, token: Number(process.env['COTERIE_LOCK_TOKEN']) }));
    process.exitCode = 7;
  },

  async 'coterie lock'() {
    const { peer, locked } = await lockServer();
    const args = ['two words', '$HOME', '"quoted"', ''];
    assert.deepEqual(await locked([...stepCommand('show arguments'), ...args]), { code: 7, printed: '' });
    const seen = JSON.parse(fs.readFileSync('seen', 'utf8'));
    assert.deepEqual(seen.args, args);
    assert.ok(seen.token > 0);
    await peer.close();
  },

  ...windowsSteps,
};

const [name = '', ...args] = process.argv.slice(2);
const step = steps[name];
assert.ok(step, `there is no step '${name}'`);
await step(...args);
