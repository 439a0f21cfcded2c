// A real kube-apiserver on three members of `coterie serve`, used through its REST API while the leader is killed and
// history is compacted. Everything runs on loopback, in temporary directories.
//
//   npm run build && node scripts/etcd/kubernetes.mjs [path of kube-apiserver]
/* global btoa */
import assert from 'node:assert/strict';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import { Cluster, post } from '../../packages/coterie/test/etcd/cluster.mjs';
import { isInstalled, Program, run, until } from '../../packages/coterie/test/etcd/programs.mjs';

/** @typedef {{ name: string, resourceVersion: string, continue?: string }} Metadata */
/** @typedef {{ metadata: Metadata, code?: number, items: Resource[], data?: Record<string, string> }} Resource */

const [apiServer = 'kube-apiserver'] = process.argv.slice(2);
if (!isInstalled(apiServer)) throw new Error(`cannot run ${apiServer}: pass the path of kube-apiserver`);

const [port, token] = [await freePort(), randomUUID()];
const store = await Cluster.start('coterie', 3);
const file = (/** @type {string} */ name) => path.join(store.folder, name);
const configMaps = '/api/v1/namespaces/default/configmaps';

function startApiServer() {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  fs.writeFileSync(file('accounts.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }));
  fs.writeFileSync(file('tokens.csv'), `${token},trial,trial,system:masters\n`);
  const flags = {
    'etcd-servers': store.urls.join(),
    'etcd-compaction-interval': '5s',
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'secure-port': port,
    'cert-dir': file('certificates'),
    'token-auth-file': file('tokens.csv'),
    // The default reconciler refuses a loopback address.
    'endpoint-reconciler-type': 'none',
    'service-cluster-ip-range': '127.2.0.0/24',
    'service-account-issuer': 'trial',
    'service-account-key-file': file('accounts.key'),
    'service-account-signing-key-file': file('accounts.key'),
  };
  return new Program([apiServer, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)]);
}

/** @param {string} route */
const curl = (route) => [
  ...['curl', '-sSN', '--cacert', file('certificates/apiserver.crt'), '--oauth2-bearer', token],
  `https://127.0.0.1:${port}${route}`,
];

/** @param {string} method @param {string} route @param {object} [body] @returns {Promise<Resource>} */
async function api(method, route, body) {
  const data = body === undefined ? [] : ['-H', 'Content-Type: application/json', '-d', JSON.stringify(body)];
  const { stdout } = await run([...curl(route), '-X', method, ...data]);
  /** @type {unknown} */
  const response = JSON.parse(stdout);
  return /** @type {Resource} */ (response);
}

/** Retries, as controllers do. 409 means that an earlier attempt has succeeded. @param {string} name */
const create = (name) =>
  until(name, async () => [undefined, 409].includes((await api('POST', configMaps, { metadata: { name } })).code));

async function listInPages() {
  const names = [];
  for (let next = /** @type {string | undefined} */ (''); next !== undefined;) {
    const page = await api('GET', `${configMaps}?limit=4&continue=${next}`);
    names.push(...page.items.map(({ metadata }) => metadata.name));
    next = page.metadata.continue;
  }
  return names;
}

async function trial() {
  await until('kube-apiserver', async () => (await run(curl('/readyz'))).stdout === 'ok', 180_000);
  const names = Array.from({ length: 20 }, (_, n) => `map-${n + 10}`);
  for (const name of names.slice(0, 10)) await create(name);
  const first = await api('GET', `${configMaps}/map-10`);
  assert.equal((await api('PUT', `${configMaps}/map-10`, { ...first, data: { a: 'new' } })).data?.a, 'new');
  assert.equal((await api('PUT', `${configMaps}/map-10`, { ...first, data: { a: 'stale' } })).code, 409);
  console.log('kube-apiserver is ready, creates and updates, and refuses a stale update');

  const watch = new Program(curl(`${configMaps}?watch=true`));
  try {
    await watch.printed('map-19');
    const leader = await store.leader();
    await leader.program.stop('SIGKILL');
    for (const name of names.slice(10)) await create(name);
    await api('DELETE', `${configMaps}/map-29`);
    await watch.printed('"DELETED"');
    assert.deepEqual(watch.stdout.match(/(?<="ADDED".*?"name":")map-\d+/g)?.sort(), names);
    await store.restart(leader);
  } finally {
    await watch.stop();
  }
  console.log("a watch saw every change while Coterie's leader was killed");

  const old = { key: btoa('any'), revision: first.metadata.resourceVersion };
  const read = () => post(`${store.url}/v3/kv/range`, old).then(() => '', String);
  await until('a compaction', async () => (await read()).includes('has been compacted'));
  assert.deepEqual(await listInPages(), names.slice(0, -1));
  console.log('kube-apiserver has compacted the history, and lists in pages');
}

const server = startApiServer();
try {
  await trial();
  console.log('passed');
} catch (error) {
  console.error(server.stderr.slice(-4000));
  throw error;
} finally {
  await server.stop();
  await store.close();
}
