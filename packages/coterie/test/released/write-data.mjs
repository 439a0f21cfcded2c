// Runs on the released build, which its folder holds: writes one kind of data directory and, beside it, what was read
// of it last. `node write-data.mjs KIND FOLDER`
import { openStore } from '@coterie/mvcc';
import * as coterie from 'coterie';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, describeTtlKeys, fill, goOn, putTtlKeys } from './content.mjs';
import { writeFeatures } from './feature-state.mjs';
import { machineNames, openList } from './machine-state.mjs';
import { leaveJobs, leaveResults } from './queue-state.mjs';
import { holdRecipes } from './recipe-state.mjs';

const { openPeer } = coterie;
const [kind = '', folder = ''] = process.argv.slice(2);
const at = (/** @type {string} */ name) => path.join(folder, name);

/** @param {string} name @param {unknown} state */
const keep = (name, state) => fs.writeFileSync(at(`${name}.json`), JSON.stringify(state));

/** The end of a process that nothing could prepare for. */
const die = () => process.kill(process.pid, 'SIGKILL');

const quotas = [{ bytes: 1 << 30 }, { prefix: 'k/', bytes: 1 << 20 }, { prefix: 'gone/', bytes: 5 }];

/** @param {import('coterie').Peer} peer */
async function fillPeer(peer) {
  await peer.ready();
  await fill(peer);
  for (const quota of quotas) await peer.quotas.set(quota);
  await peer.quotas.remove({ prefix: 'gone/' });
}

/** @param {import('coterie').Peer} peer */
const describePeer = async (peer) => ({ ...(await describe(peer)), quotas: await peer.quotas.list() });

/** @param {string} name */
const solo = (name) => openPeer({ name, dataDir: at(name), cluster: { id: 'released', solo: true } });

/** @param {number} count */
async function freePorts(count) {
  const servers = Array.from({ length: count }, () => net.createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => /** @type {net.AddressInfo} */ (server.address()).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}

/** @type {Record<string, () => Promise<unknown>>} */
const kinds = {
  async store() {
    const store = await openStore({ dir: at('store') });
    await fill(store);
    await goOn(store, 'more/');
    keep('store', await describe(store));
    await store.backup(fs.createWriteStream(at('store.backup')));
    await store.close();
  },
  async solo() {
    const peer = await solo('solo');
    await fillPeer(peer);
    keep('solo', await describePeer(peer));
    await peer.close();
  },
  /** A checkpoint, and behind it acknowledged writes that stand in the log alone. */
  async killed() {
    const peer = await solo('killed');
    await fillPeer(peer);
    await peer.compact(300, { physical: true });
    await goOn(peer, 'only-in-the-log/');
    keep('killed', await describePeer(peer));
    die();
  },
  /** One member closed in order, two killed while they were at different places. */
  async cluster() {
    const ports = await freePorts(3);
    const peers = Object.fromEntries(['a', 'b', 'c'].map((name, i) => [name, `ws://127.0.0.1:${ports[i]}`]));
    const open = await Promise.all(
      Object.keys(peers).map((name, i) =>
        openPeer({
          name,
          dataDir: at(`cluster/${name}`),
          listen: { port: ports[i] ?? 0, host: '127.0.0.1' },
          cluster: { id: 'released', peers },
        }),
      ),
    );
    const [a, b, c] = /** @type {[import('coterie').Peer, import('coterie').Peer, import('coterie').Peer]} */ (open);
    await fillPeer(a);
    await goOn(b, 'second/');
    await c.compact(300, { physical: true });
    await b.close();
    await goOn(c, 'without-b/');
    await a.backup(fs.createWriteStream(at('cluster.backup')));
    keep('cluster', await describePeer(a));
    die();
  },
  /** A member and a remote client, killed while the client has a session, locks, a leadership and a registration. */
  async recipes() {
    const [port = 0] = await freePorts(1);
    const url = `ws://127.0.0.1:${port}`;
    const cluster = { id: 'released', peers: { a: url } };
    const peer = await openPeer({ name: 'a', dataDir: at('recipes'), listen: { port }, cluster });
    await peer.ready();
    const client = await coterie.connect({ urls: [url], cluster: { id: 'released' } });
    keep('recipes', await holdRecipes(coterie, client));
    die();
  },
  /** A cluster that grew from one founder by joins, lost a member by `leave()`, and was killed. */
  async grown() {
    const ports = await freePorts(5);
    const first = `ws://127.0.0.1:${ports[0]}`;
    // The first member bootstraps alone, and needs `join` before others may vote.
    const alone = { id: 'released', peers: { a: first } };
    await (
      await openPeer({ name: 'a', dataDir: at('grown/a'), listen: { port: ports[0] ?? 0 }, cluster: alone })
    ).close();
    const open = [];
    for (const [i, name] of ['a', 'b', 'c', 'learner', 'gone'].entries()) {
      const peer = await openPeer({
        name,
        dataDir: at(`grown/${name}`),
        listen: { port: ports[i] ?? 0, host: '127.0.0.1' },
        cluster: { ...(i === 0 ? alone : { id: 'released' }), join: [first] },
        learner: name === 'learner',
        zone: `zone-${name}`,
      });
      await peer.ready();
      open.push(peer);
    }
    await open.pop()?.leave();
    const [a] = /** @type {[import('coterie').Peer]} */ (open);
    await writeFeatures(coterie, a);
    await a.backup(fs.createWriteStream(at('grown.backup')));
    keep('grown', await describe(a));
    die();
  },
  /** A peer and a store, killed with one queue in a checkpoint and one only in the log. The backup has both. */
  async queues() {
    // Outside the folder, so that it is not stored.
    const source = await openPeer({
      name: 'source',
      dataDir: `${folder}-source`,
      cluster: { id: 'released', solo: true },
    });
    await Promise.all(
      [source, await solo('queues'), await openStore({ dir: at('queues-store') })].map(async (kv) => {
        await leaveJobs(coterie, kv, 'checkpointed');
        await kv.compact(2, { physical: true });
        await leaveJobs(coterie, kv, 'logged');
      }),
    );
    // From another peer, because a backup writes a checkpoint.
    await source.backup(fs.createWriteStream(at('queues.backup')));
    die();
  },
  /** A peer that was killed with the results and the progress of jobs, in a checkpoint and only in the log. */
  async results() {
    const peer = await solo('results');
    await leaveResults(coterie, peer, 'checkpointed');
    await peer.compact(2, { physical: true });
    await leaveResults(coterie, peer, 'logged');
    die();
  },
  /** A state machine with a snapshot and later commands in its log. One member closed early, and two were killed. */
  async machine() {
    const build = await import('coterie/state-machine');
    const ports = await freePorts(machineNames.length);
    const [a, b] = await Promise.all(machineNames.map((name) => openList(build, at('machine'), name, ports)));
    for (let n = 0; n < 50; n++) {
      if (n === 45) await b?.machine.close();
      await a?.machine.read();
      await a?.machine.propose(`command ${n}`);
    }
    keep('machine', a?.state.commands);
    die();
  },
  /** A peer that was killed with TTL keys in whole pages, in patches and only in the log, after a scheduled backup. */
  async paged() {
    const { scheduleBackups } = await import('coterie/backups');
    const peer = await solo('paged');
    await peer.ready();
    for (const stride of [1, 50]) {
      await putTtlKeys(peer, stride);
      await peer.compact(peer.status().revision, { physical: true });
    }
    const backedUp = await describeTtlKeys(peer);
    const backups = await scheduleBackups(peer, { to: at('scheduled'), schedule: '*/2 * * * * *' });
    while (!(await peer.get('~recipes/backups/status'))?.value.includes('lastMs')) await sleep(20);
    await backups.close();
    await putTtlKeys(peer, 70);
    keep('paged', { backedUp, last: await describeTtlKeys(peer) });
    die();
  },
};

fs.mkdirSync(folder, { recursive: true });
const write = kinds[kind];
if (write === undefined) throw new Error(`usage: write-data.mjs ${Object.keys(kinds).join('|')} FOLDER`);
await write();
