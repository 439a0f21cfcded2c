import { freePort } from '@coterie/examples/free-ports';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { Dnsmasq, hasDnsmasq } from '@coterie/examples/dnsmasq';
import { lacks } from '@coterie/test-support/requirements';
import { ownPm2 } from '@coterie/test-support/own-pm2';
import { temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { bin, readerSecret, run, secret } from './command.js';
import { ready, servedMembers, stop } from './served-members.js';

const { directory, serve } = servedMembers();
const freeUrl = async (): Promise<string> => `ws://127.0.0.1:${await freePort()}`;
const statusOf = async (env: Record<string, string>) => JSON.parse((await run(env, ['status', '--json'])).out);

test.skipIf(lacks('signals', 'shell'))(
  'without arguments, it prints commands that work, and keeps its data',
  async () => {
    const cwd = directory();
    const commands = async (member: ReturnType<typeof serve>) =>
      (await member.saw('Ctrl-C')).split('\n').filter((line) => line.includes('--urls'));
    const typed = async (line = ''): Promise<string> => (await promisify(execFile)('sh', ['-c', line], { cwd })).stdout;
    const first = serve('', {}, cwd);
    await typed((await commands(first))[0]);
    expect(await stop(first)).toBe(0);
    // Another first try may occupy the default port meanwhile.
    await ready(serve(''));
    expect(await typed((await commands(serve('', {}, cwd)))[1])).toBe('hello');
  },
);

// On Windows, all PM2 daemons of a machine use the same named pipes, whatever their PM2_HOME.
test.skipIf(process.platform === 'win32').each(['fork', 'cluster'])(
  'under PM2 in %s mode, it prints commands that work',
  async (mode) => {
    const cwd = temporaryFolder();
    const [log, apps] = [path.join(cwd, 'out.log'), path.join(cwd, 'apps.json')];
    const app = { script: bin, args: `serve --advertise ${await freeUrl()}`, cwd, exec_mode: mode, out_file: log };
    fs.writeFileSync(apps, JSON.stringify({ apps: [{ ...app, merge_logs: true }] }));
    await ownPm2(cwd)('start', apps);
    await expect.poll(() => fs.readFileSync(log, 'utf8'), { timeout: 30_000 }).toContain('Ctrl-C');
    const commands = fs.readFileSync(log, 'utf8').match(/.*--urls.*/g)!;
    const { stdout } = await promisify(execFile)('sh', ['-c', commands.join(' && ')], { cwd });
    expect(stdout).toMatch(/^revision \d+\nhello$/);
  },
);

test.skipIf(lacks('signals'))('SIGTERM hands over leadership without an election timeout', async () => {
  const urls = { a: await freeUrl(), b: await freeUrl(), c: await freeUrl() };
  const peers = Object.entries(urls).map((pair) => pair.join('='));
  const env = { COTERIE_CLUSTER: 'orders', COTERIE_SECRET: secret, COTERIE_PEERS: peers.join() };
  // Only `a` times out, so the others get a new leader only by a handover.
  const a = serve('--name a --http 127.0.0.1:0', env);
  const others = ['b', 'c'].map((name) => serve(`--name ${name} --election-timeout 10m --heartbeat-interval 100`, env));
  const [greeting] = await Promise.all([a, ...others].map(ready));
  const http = /http:\S+(?=\/metrics)/.exec(greeting!)![0];
  const codes = ['/metrics', '/livez', '/readyz', '/other'].map(async (route) => (await fetch(http + route)).status);
  expect(await Promise.all(codes)).toEqual([200, 200, 200, 404]);
  expect(await stop(a)).toBe(0);
  expect((await run({ ...env, COTERIE_URLS: urls.b }, ['put', 'k', 'v'])).code).toBe(0);
  for (const line of (await a.ended).err.trim().split('\n')) expect(JSON.parse(line)).toHaveProperty('level');
});

test.skipIf(lacks('signals'))('a member that waits for others is live but not ready, and stops cleanly', async () => {
  const [port, a, b] = [await freePort(), await freeUrl(), await freeUrl()];
  const member = serve(`--name a --peers a=${a},b=${b} --http ${port}`);
  const get = (route: string) => fetch(`http://127.0.0.1:${port}${route}`).then(({ status }) => status, String);
  await expect.poll(() => get('/metrics'), { timeout: 30_000 }).toBe(200);
  expect([await get('/livez'), await get('/readyz')]).toEqual([200, 503]);
  const cwd = directory();
  const second = await serve(`--listen 127.0.0.1:0 --http ${port}`, {}, cwd).ended;
  expect(second).toMatchObject({ code: 4, err: expect.stringContaining('ERR_LISTEN: --http') });
  expect(fs.readdirSync(cwd)).toEqual([]);
  expect(await stop(member)).toBe(0);
});

test('the accounts of a configuration file are enforced', async () => {
  const [cwd, url] = [directory(), await freeUrl()];
  fs.writeFileSync(path.join(cwd, 'reader.secret'), `${readerSecret}\r\n`);
  const accounts = "clients:\n  reader: { secretFile: reader.secret, roles: { 'open/': read } }";
  fs.writeFileSync(path.join(cwd, 'c.yaml'), `advertise: ${url}\ncluster: orders\nsecret: ${secret}\n${accounts}`);
  await ready(serve('--config c.yaml', {}, cwd));
  const env = { COTERIE_URLS: url, COTERIE_CLUSTER: 'orders', COTERIE_SECRET: readerSecret };
  expect((await run(env, ['get', 'open/k', '--name', 'reader'])).code).toBe(1);
  expect((await run(env, ['put', 'open/k', 'v', '--name', 'reader'])).code).toBe(3);
});

test('a single member grows with --join, and a removed member exits', async () => {
  const [a, b, c] = [await freeUrl(), await freeUrl(), await freeUrl()];
  const env = { COTERIE_URLS: a, COTERIE_CLUSTER: 'default' };
  const cwd = directory();
  const alone = serve(`--name a --advertise ${a}`, {}, cwd);
  await ready(alone);
  const second = serve(`--name b --listen ${new URL(b).host} --join ${a} --zone west`);
  let logged = '';
  second.child.stderr.on('data', (chunk) => (logged += String(chunk)));
  await expect.poll(() => logged, { timeout: 30_000 }).toContain("Restart 'a' with its data and --join");
  await stop(alone);
  await ready(serve(`--name a --advertise ${a} --join ${b}`, {}, cwd));
  await ready(second);
  const learner = serve(`--name c --advertise ${c} --join ${a} --learner`);
  await ready(learner);
  await expect
    .poll(async () => (await statusOf(env)).members, { timeout: 30_000 })
    .toMatchObject([{ name: 'a' }, { url: b, voter: true, zone: 'west' }, { url: c, voter: false }]);
  expect((await run(env, ['members', 'remove', 'c'])).code).toBe(0);
  expect(await learner.ended).toMatchObject({ code: 4, err: expect.stringContaining('ERR_REMOVED') });
});

test.skipIf(lacks({ dnsmasq: hasDnsmasq }))('members without names form a cluster through DNS', async () => {
  const ports = [await freePort(), await freePort(), await freePort()];
  await using dns = await Dnsmasq.create();
  await dns.setHosts({ 'host.test': ['127.0.0.1'] });
  await dns.start(ports.map((port) => ({ name: '_c._tcp.svc.test', target: 'host.test', port })));
  const shared = `--dns _c._tcp.svc.test --expect 3 --dns-servers ${dns.servers.join()} --voters 3 --dead-after 1m`;
  await Promise.all(ports.map((port) => ready(serve(`${shared} --listen 127.0.0.1:${port} --insecure`))));
  const { members } = await statusOf({ COTERIE_URLS: `ws://127.0.0.1:${ports[0]!}`, COTERIE_CLUSTER: 'default' });
  expect(members).toMatchObject(Array(3).fill({ voter: true }));
});
