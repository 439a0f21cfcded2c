// Patroni with PostgreSQL on three members of `coterie serve`: it elects a primary, keeps it while a member dies, and
// fails over when the primary dies. Everything runs on loopback, in temporary directories.
//
//   npm run build && node scripts/etcd/patroni.mjs
//
// Needs Debian's patroni and postgresql. PG_BIN names PostgreSQL's bin directory, if pg_config does not know it.
/* global atob, btoa, fetch */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { Cluster, post } from '../../packages/coterie/test/etcd/cluster.mjs';
import { Program, run, until } from '@coterie/test-support/programs';

/** @typedef {{ name: string, port: number, api: string, dataDir: string, patroni: Program }} Node */

const ttlSeconds = 20;
const waitMs = 180_000;
const output = (/** @type {string} */ file, /** @type {string[]} */ ...args) =>
  execFileSync(file, args, { encoding: 'utf8' }).trim();
const bin = process.env.PG_BIN ?? output('pg_config', '--bindir');
// PostgreSQL refuses to run as root.
const owner =
  process.getuid?.() === 0
    ? { uid: Number(output('id', '-u', 'postgres')), gid: Number(output('id', '-g', 'postgres')) }
    : undefined;

/** @param {string} name @param {string} folder @param {Cluster} store @returns {Promise<Node>} */
async function startNode(name, folder, store) {
  const [port = 0, apiPort = 0] = await freePorts(2);
  const [address, api] = [`127.0.0.1:${port}`, `127.0.0.1:${apiPort}`];
  const dataDir = path.join(folder, name);
  const config = {
    scope: 'trial',
    name,
    watchdog: { mode: 'off' },
    etcd3: { hosts: store.urls.map((url) => new URL(url).host) },
    restapi: { listen: api, connect_address: api },
    bootstrap: { dcs: { ttl: ttlSeconds, loop_wait: 2, retry_timeout: 9 }, initdb: ['no-sync', { auth: 'trust' }] },
    postgresql: {
      listen: address,
      connect_address: address,
      data_dir: dataDir,
      bin_dir: bin,
      pgpass: `${dataDir}.pgpass`,
      authentication: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
      parameters: { unix_socket_directories: folder },
      basebackup: [{ checkpoint: 'fast' }],
    },
  };
  // JSON is valid YAML.
  fs.writeFileSync(`${dataDir}.yml`, JSON.stringify(config));
  const patroni = new Program(['patroni', `${dataDir}.yml`], { ...owner, cwd: folder, env: { HOME: folder } });
  return { name, port, api: `http://${api}`, dataDir, patroni };
}

/** Kills Patroni, so that it cannot release the leader key, and aborts PostgreSQL. @param {Node} node */
async function crash({ patroni, dataDir }) {
  patroni.child.kill('SIGKILL');
  await run([path.join(bin, 'pg_ctl'), 'stop', '-m', 'immediate', '-D', dataDir], { ...owner, cwd: os.tmpdir() });
  await patroni.exited;
}

/** @param {Node} node @param {string} statement */
async function sql({ port }, statement) {
  const connection = ['-h', '127.0.0.1', '-p', String(port), '-U', 'postgres'];
  const { code, stdout, stderr } = await run([path.join(bin, 'psql'), ...connection, '-XAtc', statement]);
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

/** @param {Node} node @param {'primary' | 'replica'} role */
const hasRole = ({ api }, role) =>
  fetch(`${api}/${role}`).then(
    ({ ok }) => ok,
    () => false,
  );

/** @param {Cluster} store @param {Node[]} nodes */
async function trial(store, nodes) {
  const find = async (/** @type {'primary' | 'replica'} */ role) => {
    const answers = await Promise.all(nodes.map((node) => hasRole(node, role)));
    return nodes[answers.indexOf(true)];
  };
  const primary = await until('a primary', () => find('primary'), waitMs);
  const replica = await until('a replica', () => find('replica'), waitMs);
  await sql(primary, 'create table trial as select 1 as n');
  await until('replication', async () => (await sql(replica, 'select n from trial')) === '1');
  console.log(`${primary.name} is the primary, and ${replica.name} replicates from it`);

  const leader = await store.leader();
  await leader.program.stop('SIGKILL');
  await sleep((ttlSeconds + 5) * 1000);
  assert.equal(await find('primary'), primary);
  assert.doesNotMatch(primary.patroni.stderr, /demot/i);
  await store.restart(leader);
  console.log(`${primary.name} stayed the primary when Coterie's leader was killed`);

  await crash(primary);
  await until('the failover', () => hasRole(replica, 'primary'), waitMs);
  await until('a write', () => sql(replica, 'insert into trial values (2)'));
  assert.equal(await sql(replica, 'select sum(n) from trial'), '3');
  const range = await post(`${store.url}/v3/kv/range`, { key: btoa('/service/trial/leader') });
  assert.equal(atob(/** @type {{ kvs: { value: string }[] }} */ (range).kvs[0]?.value ?? ''), replica.name);
  console.log(`${replica.name} took over when ${primary.name} crashed, and accepts writes`);
}

const store = await Cluster.start('coterie', 3);
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-patroni-'));
/** @type {Node[]} */
const nodes = [];
try {
  if (owner !== undefined) fs.chownSync(folder, owner.uid, owner.gid);
  for (const name of ['pg1', 'pg2']) nodes.push(await startNode(name, folder, store));
  await trial(store, nodes);
  console.log('passed');
} catch (error) {
  for (const { name, patroni } of nodes) console.error(`--- ${name}\n${patroni.stderr.slice(-4000)}`);
  throw error;
} finally {
  await Promise.all(nodes.map(crash));
  await store.close();
  fs.rmSync(folder, { recursive: true, force: true });
}
