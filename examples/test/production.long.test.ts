import { lacks } from '@coterie/test-support/requirements';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { example, Hosts, names, type Ended, type Name } from './production/hosts.js';

const patience = { timeout: 120_000, interval: 500 };
const coterie = 'bash current/host.sh coterie';

async function outputOf(command: Promise<Ended>): Promise<string> {
  const { ok, output } = await command;
  expect(ok, output).toBe(true);
  return output;
}

/** The body of a successful response. */
async function bodyOf(url: string, method = 'GET'): Promise<string | undefined> {
  try {
    const response = await fetch(url, { method, signal: AbortSignal.timeout(30_000) });
    const body = await response.text();
    return response.ok ? body : undefined;
  } catch {
    return undefined;
  }
}

/** Places orders through every host during some work. @returns the acknowledged keys */
async function underLoad(hosts: Hosts, round: number, work: () => Promise<unknown>): Promise<string[]> {
  let done = false;
  const writers = [...names, ...names].map(async (name, writer) => {
    const keys: string[] = [];
    for (let count = 0; !done; count++) {
      const key = `orders/${round}-${writer}-${count}`;
      if ((await bodyOf(`${hosts.url(name, 'app')}/${key}`, 'PUT')) !== undefined) keys.push(key);
      await sleep(50);
    }
    return keys;
  });
  await work().finally(() => (done = true));
  const acknowledged = await Promise.all(writers);
  for (const keys of acknowledged) expect(keys.length).toBeGreaterThan(0);
  return acknowledged.flat();
}

async function expectOnEveryHost(hosts: Hosts, keys: readonly string[]): Promise<void> {
  for (const name of names) {
    const listed = await outputOf(hosts.ssh(name, `${coterie} range --prefix orders/ --keys --data-dir data`));
    const stored = new Set(listed.split('\n'));
    expect(keys.filter((key) => !stored.has(key))).toEqual([]);
  }
}

async function workersOf(hosts: Hosts, ...on: readonly Name[]): Promise<string[]> {
  const lists = await Promise.all(on.map((name) => outputOf(hosts.ssh(name, 'pm2 pid shop'))));
  return lists.flatMap((list) => list.match(/^[1-9]\d*$/gm) ?? []);
}

async function reportsOf(hosts: Hosts): Promise<string[]> {
  const logs = await Promise.all(names.map((name) => outputOf(hosts.ssh(name, 'cat .pm2/logs/*-out*'))));
  return logs.flatMap((log) => log.match(/report of .*Z/g) ?? []);
}

async function deployUnderLoad(hosts: Hosts, round: number): Promise<string[]> {
  const [workers, reports] = [await workersOf(hosts, ...names), await reportsOf(hosts)];
  const keys = await underLoad(hosts, round, () => outputOf(hosts.deploy('update a b c')));
  expect((await workersOf(hosts, ...names)).filter((pid) => !workers.includes(pid))).toHaveLength(6);
  expect((await reportsOf(hosts)).length).toBeGreaterThan(reports.length);
  return keys;
}

async function refuseWithOneHostDown(hosts: Hosts): Promise<void> {
  const state = (): Promise<unknown> => Promise.all([workersOf(hosts, 'a', 'b'), hosts.ssh('a', 'readlink current')]);
  const before = await state();
  await outputOf(hosts.ssh('c', 'pm2 kill'));
  const refusal = /'a' cannot stop: .*'c' does not respond/;
  expect(await hosts.deploy('update a b c', 5)).toEqual({ ok: false, output: expect.stringMatching(refusal) });
  expect(await state()).toEqual(before);
  // The cluster can spare the host that is down.
  await outputOf(hosts.deploy('update c'));
}

/** Follows docs/operations/production.md. Host c returns as a small third voter. */
async function loseAllDisksAndRestore(hosts: Hosts): Promise<void> {
  const backups = (): string[] => fs.readdirSync(hosts.backups).filter((file) => file.endsWith('.backup'));
  const old = backups();
  // The first new backup may have begun before the last write.
  await expect.poll(() => backups().filter((file) => !old.includes(file)).length, patience).toBeGreaterThan(1);
  await hosts.stop();
  for (const name of names) hosts.prepare(name, name === 'c' ? { PORT: '', WORKERS: '1', MEMORY_MIB: '64' } : {});
  await outputOf(hosts.deploy('install a'));
  await outputOf(hosts.ssh('a', `${coterie} restore --latest '${hosts.backups}' --name a --data-dir ~/data`));
  await outputOf(hosts.deploy('start a b c'));
  await outputOf(hosts.ssh('c', `${coterie} members can-stop a --wait 2m`));
  expect(await bodyOf(`${hosts.url('c', 'app')}/orders/1`, 'PUT')).toBeUndefined();
}

const onHosts = test.skipIf(lacks('linux', 'bash', 'curl', 'symlinks', 'loopbackAddresses'));

onHosts('each host reads its settings, and one without a quorum reports that', { timeout: 300_000 }, async () => {
  const hosts = await Hosts.create();
  onTestFinished(() => hosts.close(), patience.timeout);
  hosts.prepare('a', { WORKERS: '1' });
  for (const name of names)
    expect
      .soft(await hosts.deploy(`install ${name}`))
      .toEqual({ ok: true, output: `${name}: install\ninstall succeeded\n` });
  expect(await hosts.deploy('start a', 1)).toEqual({ ok: false, output: expect.stringContaining('a is not ready') });
  const url = hosts.url('a', 'metrics');
  await expect.poll(() => bodyOf(`${url}/metrics`), patience).toMatch(/^coterie_has_leader\S* 0$/m);
  expect([await bodyOf(`${url}/release`), await bodyOf(`${url}/readyz`)]).toEqual([undefined, undefined]);
});

async function oneHost(settings: Readonly<Record<string, string>> = {}): Promise<Hosts> {
  const hosts = await Hosts.create();
  onTestFinished(() => hosts.close(), patience.timeout);
  const PEERS = `a=wss://127.0.0.2:${hosts.port('peer')}`;
  hosts.prepare('a', { WORKERS: '1', PEERS, BACKUP_SCHEDULE: '0 0 29 2 *', ...settings });
  // PM2 waits this long for a worker that never listens.
  hosts.edit('ecosystem.config.cjs', (text) => text.replace('60_000', '5000'));
  return hosts;
}

function setApp(hosts: Hosts, body: string): void {
  const imports = "import fs from 'node:fs';";
  hosts.edit('app.mjs', () => `${imports} export async function createApp(kv) { ${body} }`);
}

onHosts('the first deploy stores one backup per host before any is due', { timeout: 300_000 }, async () => {
  const hosts = await oneHost({ WORKERS: '2' });
  setApp(hosts, "console.log('app started'); return () => {};");
  await outputOf(hosts.deploy('bootstrap a'));
  await expect.poll(() => outputOf(hosts.ssh('a', "cat .pm2/logs/* | grep -c 'app started'")), patience).toBe('2\n');
  expect(fs.readdirSync(hosts.backups).filter((file) => file.endsWith('.backup'))).toHaveLength(1);
});

onHosts(
  "one host: the application's paths start at its release, the settings' at home",
  { timeout: 300_000 },
  async () => {
    const hosts = await oneHost({ BACKUP_TO: 'saved', BACKUP_SCHEDULE: '*/2 * * * * *' });
    await outputOf(hosts.ssh('a', 'echo AWS_CONFIG_FILE=aws.ini >> shop.env; touch aws.ini'));
    const found = "['app.mjs', process.env.AWS_CONFIG_FILE].map(fs.existsSync).join()";
    setApp(hosts, `return (_, response) => response.end(${found});`);
    for (const command of ['bootstrap a', 'update a']) {
      await outputOf(hosts.deploy(command, 60));
      expect(await bodyOf(hosts.url('a', 'app'))).toBe('true,true');
    }
    const backups = (): Promise<string> => outputOf(hosts.ssh('a', 'ls saved/*.backup'));
    await expect.poll(backups, patience).not.toBe(await backups());
  },
);

onHosts('one host: a release that cannot start closes, and is rolled back', { timeout: 400_000 }, async () => {
  const hosts = await oneHost();
  await outputOf(hosts.deploy('bootstrap a'));
  const release = (await bodyOf(`${hosts.url('a', 'metrics')}/release`))!;
  const expectRollback = async (error: string): Promise<void> => {
    expect.soft(await hosts.deploy('update a', 10)).toEqual({ ok: false, output: expect.stringContaining(error) });
    expect(await outputOf(hosts.ssh('a', 'readlink current'))).toContain(release);
    await expect.poll(() => bodyOf(`${hosts.url('a', 'app')}/orders/1`, 'PUT'), patience).toBe('placed\n');
  };
  setApp(hosts, "kv.onClose(() => fs.writeFileSync(process.env.HOME + '/closed', '')); throw Error('no database');");
  await expectRollback('no database');
  await outputOf(hosts.ssh('a', 'ls closed'));
  hosts.edit('server.mjs', (text) => `import './forgotten.mjs';\n${text}`);
  await expectRollback('forgotten.mjs');
  hosts.edit('ecosystem.config.cjs', () => "throw Error('a typo');");
  await expectRollback('a typo');
});

onHosts('one host: a release that has raised the feature level stays', { timeout: 300_000 }, async () => {
  const hosts = await oneHost({ FEATURE_LEVEL_MAX: '9' });
  await outputOf(hosts.deploy('bootstrap a'));
  const before = await outputOf(hosts.ssh('a', 'sed -i /^FEATURE_LEVEL_MAX/d shop.env; readlink current'));
  setApp(hosts, 'await new Promise(() => {});');
  const output = expect.stringContaining('feature level has risen from 9');
  expect(await hosts.deploy('update a', 15)).toEqual({ ok: false, output });
  expect(await outputOf(hosts.ssh('a', 'readlink current'))).not.toBe(before);
});

onHosts(
  'three hosts keep their data through two deploys under load, a host that is down, and a restore',
  { timeout: 1_200_000 },
  async () => {
    const hosts = await Hosts.create();
    onTestFinished(() => hosts.close(), patience.timeout);
    // Without a cluster to join, these workers are still starting when the next deploy replaces them.
    expect(await hosts.deploy('start a', 1)).toEqual({ ok: false, output: expect.stringContaining('a is not ready') });
    await outputOf(hosts.deploy('bootstrap a b c'));
    const keys = [...(await deployUnderLoad(hosts, 1)), ...(await deployUnderLoad(hosts, 2))];
    await expectOnEveryHost(hosts, keys);
    for (const name of names) {
      await expect.poll(() => bodyOf(`${hosts.url(name, 'metrics')}/metrics`), patience).toContain(`peer="${name}"`);
      await expect.poll(() => bodyOf(`http://127.0.0.1:${hosts.port(name)}/`), patience).toContain('<html');
      // This also counts workers that PM2 has lost track of.
      const children = 'grep -sx "PPid:.$(cat .pm2/pm2.pid)" /proc/[0-9]*/status | wc -l';
      await expect.poll(() => outputOf(hosts.ssh(name, children)), patience).toBe('2\n');
      expect(await outputOf(hosts.ssh(name, 'cat .pm2/dump.pm2'))).not.toContain(hosts.secret);
    }

    await refuseWithOneHostDown(hosts);
    const reports = await reportsOf(hosts);
    expect(reports).toEqual([...new Set(reports)]);

    await loseAllDisksAndRestore(hosts);
    await expectOnEveryHost(hosts, keys);
  },
);

const hasSystemd = spawnSync('systemd-analyze', ['--version']).status === 0;

test.skipIf(lacks({ 'systemd-analyze': hasSystemd }))('systemd accepts the unit', patience, () => {
  const unit = path.join(example, 'shop.service');
  const { status, stderr } = spawnSync('systemd-analyze', ['verify', unit], { encoding: 'utf8' });
  // An unknown or invalid setting is only a warning.
  expect(stderr).not.toContain('shop.service');
  expect(status).toBe(0);
});
