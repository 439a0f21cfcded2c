import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { connect, createConfig, createHttpHandler, createQueue, type SharedPeer } from '../../src/index.js';
import { collectWarnings, secret, Site } from './handles.js';

const patient = { timeout: 30_000 };

async function probesOf(site: Site, kv: SharedPeer): Promise<() => Promise<number[]>> {
  const server = site.keep(createServer(createHttpHandler(kv)).listen(0, '127.0.0.1'));
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return () => Promise.all(['livez', 'readyz'].map(async (route) => (await fetch(`${url}/${route}`)).status));
}

test("a worker's ready, quotas, metrics and statusChanges survive a takeover, without a warning", async () => {
  using warnings = collectWarnings();
  await using site = await Site.of(1);
  const kv = await site.open('shared worker');
  const probes = await probesOf(site, kv);
  await kv.ready();
  const { term } = await kv.status();
  const changes = kv.statusChanges();
  await changes.next();
  const closing = site.server!.close();
  const [[live]] = await Promise.all([probes(), kv.ready(), kv.quotas.set({ bytes: 1e6 }), kv.metrics(), closing]);
  expect([live, await kv.quotas.list()]).toMatchObject([200, [{ bytes: 1e6 }]]);
  let status;
  do status = (await changes.next()).value;
  while (status.term <= term);
  await kv.close();
  for await (const { state } of changes) expect(state).not.toBe('closed');
  expect([await probes(), warnings]).toEqual([[503, 503], []]);
});

test('a backup that a takeover interrupts fails', async () => {
  await using site = await Site.of(1);
  const kv = await site.open('shared worker');
  for (let at = 0; at < 20; at++) await kv.put(`k${at}`, 'v'.repeat(500_000));
  const sink = new Writable({ write: (_chunk, _, done) => void site.server!.close().then(() => done()) });
  await expect(kv.backup(sink)).rejects.toMatchObject({ code: 'ERR_NO_LEADER', retryable: true });
  expect(sink.writableFinished).toBe(false);
});

test("a worker's health probes fail once its local member is removed, although reads still succeed", async () => {
  await using site = await Site.of(3);
  const [kv, other] = await Promise.all([site.open('shared worker', { logger: false }), site.other(1), site.other(2)]);
  const probes = await probesOf(site, kv);
  await kv.put('k', 'v');
  await other.members.remove(kv.name);
  await expect.poll(probes, patient).toEqual([503, 503]);
  expect(await kv.get('k')).toMatchObject({ value: 'v' });
});

test.skipIf(process.platform === 'win32').each([false, true])(
  'a process whose working directory was deleted takes over (thread: %s)',
  async (thread) => {
    await using site = await Site.of(1);
    const host = await site.open('shared host');
    const cwd = fs.mkdtempSync(`${site.dir}/release-`);
    const program = `
      const { openSharedPeer } = await import(${JSON.stringify(new URL('../../dist/index.js', import.meta.url))});
      const kv = await openSharedPeer(${JSON.stringify(site.options(0, { thread }))});
      console.log('attached');
      for await (const _ of process.stdin);
      await kv.put('k', 'v');
      await kv.close();`;
    const child = spawn(process.execPath, ['--input-type=module', '-e', program], { cwd });
    site.keep({ close: () => child.kill('SIGKILL') });
    await once(child.stdout, 'data');
    fs.rmdirSync(cwd);
    await host.close();
    child.stdin.end();
    expect(await Promise.all([text(child.stderr), once(child, 'exit')])).toEqual(['', [0, null]]);
  },
);

test('the queue workers of a shared peer coexist, until one replaces the others', async () => {
  using warnings = collectWarnings();
  await using site = await Site.of(1);
  const queue = createQueue(await site.open('shared host'), { name: 'q' });
  const closed: string[] = [];
  const start = (name: string, replace?: boolean) =>
    void queue.process(() => name, { replace }).closed.then(() => closed.push(name));
  for (const name of ['old', 'old']) start(name);
  await queue.counts();
  start('beside');
  await queue.counts();
  expect([closed, warnings]).toEqual([[], []]);
  start('new', true);
  start('new');
  await expect.poll(() => closed.sort(), patient).toEqual(['beside', 'old', 'old']);
  expect(warnings).toEqual([]);
});

test('a lazy client starts from the fallback file, and follows the member once it is back', async () => {
  await using site = await Site.of(1);
  const start = async () => {
    const options = { urls: Object.values(site.peers), cluster: { id: 'handles', secret } };
    const kv = site.keep(await connect({ ...options, lazy: true, logger: false }));
    return createConfig(kv)
      .namespace('shop')
      .client({ fallbackFile: `${site.dir}/shop.json`, fallbackAfterMs: 200 });
  };
  const publish = async (pool: number) => {
    const peer = await site.other(0);
    await (await createConfig(peer).namespace('shop').draft()).set('pool', pool).publish({ author: 'ops' });
    return peer;
  };
  const peer = await publish(5);
  await (await start()).close();
  await peer.close();
  const config = await start();
  expect(config.get('pool')).toBe(5);
  await publish(6);
  await expect.poll(() => config.get('pool'), patient).toBe(6);
});

test('a lazy client with a wrong secret warns, and its calls fail with the cause', async () => {
  using warnings = collectWarnings();
  await using site = await Site.of(1);
  await site.other(0);
  const cluster = { id: 'handles', secret: `${secret}-mistyped` };
  await using kv = await connect({ urls: Object.values(site.peers), cluster, lazy: true });
  await expect.poll(() => warnings, patient).toEqual([expect.stringMatching(/^COTERIE_REFUSED .*secret/)]);
  for (const call of [() => kv.get('k'), () => kv.put('k', 'v', { timeoutMs: 1_000 })])
    await expect(call()).rejects.toMatchObject({ code: 'ERR_UNAUTHENTICATED' });
});

test('a warning names a voter that stays down, although the cluster has a quorum', async () => {
  using warnings = collectWarnings();
  await using site = await Site.of(3);
  const [kv, other] = await Promise.all([site.open('peer'), site.other(1), site.other(2)]);
  await Promise.all([kv.ready(), other.ready()]);
  await other.close();
  await expect
    .poll(() => warnings, patient)
    .toEqual([expect.stringMatching(`^COTERIE_MEMBER .*start '${other.name}'`)]);
});

test('members with the same join list warn only of a missing quorum, and report no problem after joining', async () => {
  using warnings = collectWarnings();
  await using site = await Site.of(3);
  const cluster = { peers: undefined, join: Object.values(site.peers) };
  const [kv] = await Promise.all([site.open('peer', { cluster }), site.other(1, { cluster })]);
  await expect.poll(() => warnings, patient).not.toEqual([]);
  expect(warnings).toEqual([expect.stringMatching(/^COTERIE_NO_QUORUM .*not a member of a cluster yet/)]);
  const ofSeeds = async () => (await kv.status()).problems?.filter(({ name }) => cluster.join.includes(name)) ?? [];
  await expect.poll(ofSeeds, patient).toContainEqual(expect.objectContaining({ reason: 'not-admitted' }));
  await site.other(2, { dataDir: ':memory:', cluster: { peers: { [site.names[2]!]: cluster.join[2] } } });
  await kv.ready();
  expect(await ofSeeds()).toEqual([]);
});

test('a member with a wrong secret warns of a refusal', async () => {
  using warnings = collectWarnings();
  await using site = await Site.of(2);
  await Promise.all([site.open('peer'), site.other(1, { cluster: { secret: `${secret}-mistyped` } })]);
  await expect.poll(() => warnings, patient).toContainEqual(expect.stringMatching(/^COTERIE_REFUSED .*secret/));
});

test.each([false, true])('no warning after leave() suggests a fix, even in a takeover (thread: %s)', async (thread) => {
  using warnings = collectWarnings();
  await using site = await Site.of(2);
  const [kv] = await Promise.all([site.open('shared worker', { thread }), site.other(1)]);
  await site.open('shared host', { thread });
  await kv.ready();
  await kv.leave();
  await site.server!.closed;
  await site.server!.close();
  await expect.poll(() => warnings, patient).toHaveLength(2);
  expect(warnings).toEqual(Array(2).fill(expect.stringMatching(/^COTERIE_STOPPED .*removed.*If that was intended/)));
  expect(warnings.join()).not.toContain('Fix the cause');
});

test("a shared peer's handles report the member name that the host generated", async () => {
  await using site = await Site.of(1);
  await site.other(0);
  const cluster = { peers: undefined, join: Object.values(site.peers) };
  const kv = await site.open('shared worker', {
    name: undefined,
    dataDir: `${site.dir}/new`,
    listen: { port: 0 },
    cluster,
  });
  const host = await site.open('shared host', {
    name: undefined,
    dataDir: `${site.dir}/own`,
    listen: { port: 0 },
    cluster,
  });
  expect([kv.name, host.name]).toEqual([site.server!.name, host.peer!.name]);
});

test.each([false, true])("a worker's metrics include the recipes of the host (thread: %s)", async (thread) => {
  await using site = await Site.of(1);
  const kv = await site.open('shared worker', { thread });
  await createQueue(site.server!, { name: 'q' }).counts();
  await expect.poll(async () => (await kv.metrics()).metrics['coterie_queue_jobs']!.samples, patient).toHaveLength(4);
});
