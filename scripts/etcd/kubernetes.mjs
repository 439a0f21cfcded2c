// A real kube-apiserver on three members of `coterie serve`, used through its REST API while the leader is killed and
// history is compacted. Everything runs on loopback, in temporary directories.
//
//   npm run build && node scripts/etcd/kubernetes.mjs [--list OBJECTS] [path of kube-apiserver]
//
// With --list, it instead lists that many objects in pages, while another client writes 5 kB per object.
/* global btoa */
import assert from 'node:assert/strict';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { freePort } from '@coterie/examples/free-ports';
import { Cluster, post } from '../../packages/coterie/test/etcd/cluster.mjs';
import { isInstalled, Program, run, until } from '@coterie/test-support/programs';

/** @typedef {{ name: string, resourceVersion: string, continue?: string }} Metadata */
/** @typedef {{ metadata: Metadata, code?: number, items: Resource[], data?: Record<string, string> }} Resource */

const { values, positionals } = parseArgs({ options: { list: { type: 'string' } }, allowPositionals: true });
const [apiServer = 'kube-apiserver'] = positionals;
const objects = values.list === undefined ? undefined : Number(values.list);
const pages = 40;
if (objects !== undefined && !(objects >= 10 * pages && objects % pages === 0))
  throw new Error(`--list must be a multiple of ${pages}, and at least ${10 * pages}`);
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
    'etcd-compaction-interval': objects === undefined ? '5s' : '0',
    // The cache would serve the pages without asking the store.
    'watch-cache': objects === undefined,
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

/** @param {string} name */
const keyOf = (name) => btoa(`/registry/configmaps/bulk/${name}`);

/** A put as kube-apiserver would store it, at a fraction of its CPU time. @param {string} name @param {string} text */
function putOf(name, text) {
  const object = { kind: 'ConfigMap', apiVersion: 'v1', metadata: { name, namespace: 'bulk' }, data: { text } };
  return { request_put: { key: keyOf(name), value: btoa(JSON.stringify(object)) } };
}

/** @param {object[]} operations */
async function write(operations) {
  for (let at = 0; at < operations.length; at += 100)
    await post(`${store.url}/v3/kv/txn`, { success: operations.slice(at, at + 100) });
}

/** How many list requests for config maps kube-apiserver has sent to the store. */
async function listRequests() {
  const { stdout } = await run(curl('/metrics'));
  return Number(/^etcd_requests_total\{(?=.*"list")(?=.*"configmaps").*\} (\d+)$/m.exec(stdout)?.[1] ?? 0);
}

/** @param {number} count */
async function listDuringWrites(count) {
  const nameOf = (/** @type {number} */ n) => `map-${String(n).padStart(7, '0')}`;
  const names = Array.from({ length: count }, (_, n) => nameOf(n));
  await write(names.map((name) => putOf(name, `first ${name}`)));

  const limit = count / pages;
  const filler = 'x'.repeat(5000);
  /** Overwrites objects of all pages, and replaces a tenth of them under new names. @param {number} round */
  const change = (round) =>
    write(
      names
        .filter((_, n) => n % (pages - 1) === round)
        .flatMap((name, n) =>
          n % 10 === 0
            ? [{ request_delete_range: { key: keyOf(name) } }, putOf(`${name}-new`, filler)]
            : [putOf(name, filler)],
        ),
    );
  let slowestMs = 0;
  const read = async (next = '') => {
    const begunMs = performance.now();
    const page = await api('GET', `/api/v1/namespaces/bulk/configmaps?limit=${limit}&continue=${next}`);
    slowestMs = Math.max(slowestMs, performance.now() - begunMs);
    return page;
  };

  const requestsBefore = await listRequests();
  const first = await read();
  let page = first;
  for (let number = 0; number < pages; number++) {
    if (number > 0) [page] = await Promise.all([read(page.metadata.continue), change(number - 1)]);
    assert.equal(page.metadata.resourceVersion, first.metadata.resourceVersion, JSON.stringify(page).slice(0, 500));
    assert.deepEqual(
      page.items.map(({ metadata, data }) => [metadata.name, data?.text]),
      names.slice(number * limit, (number + 1) * limit).map((name) => [name, `first ${name}`]),
    );
  }
  assert.equal(page.metadata.continue, undefined);
  const requests = (await listRequests()) - requestsBefore;
  assert.ok(requests >= pages, `only ${requests} of ${pages} pages reached the store`);
  console.log(
    `listed ${count} objects at one revision during ${(count * filler.length) / 1e6} MB of writes:`,
    `${pages} pages, ${requests} list requests to the store, slowest page ${Math.round(slowestMs)} ms`,
  );

  // Only a page that is read from the store's history can notice a compaction.
  const now = await read();
  assert.equal(now.items[0]?.data?.text, filler);
  await post(`${store.url}/v3/kv/compaction`, { revision: now.metadata.resourceVersion });
  await until('an expired page', async () => (await read(first.metadata.continue)).code === 410);
  console.log('after a compaction, the second page has expired');
}

const server = startApiServer();
try {
  await until('kube-apiserver', async () => (await run(curl('/readyz'))).stdout === 'ok', 180_000);
  await (objects === undefined ? trial() : listDuringWrites(objects));
  console.log('passed');
} catch (error) {
  console.error(server.stderr.slice(-4000));
  throw error;
} finally {
  await server.stop();
  await store.close();
}
