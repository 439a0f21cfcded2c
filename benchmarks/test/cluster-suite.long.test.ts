import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { freePorts } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from 'coterie';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { cells, supports } from '../src/cluster/cases.js';
import type { Run } from '../src/report/run.js';
import type { Row } from '../src/row.js';
import { canRun } from '../src/systems/server-process.js';

const main = fileURLToPath(new URL('../dist/main.js', import.meta.url));
const secret = 'the secret of the named client';
const timeout = 240_000;

let folder: string;
let peer: Peer;
let target: string[];

beforeAll(async () => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
  const [port = 0] = await freePorts(1);
  const url = `ws://127.0.0.1:${port}`;
  peer = await openPeer({
    name: 'a',
    dataDir: path.join(folder, 'a'),
    listen: { port, host: '127.0.0.1' },
    cluster: { id: 'orders', peers: { a: url }, secret: 'the secret of the whole cluster' },
    clients: { app: { secret, roles: { 'app/': 'write' } } },
  });
  await peer.put('app/bench/1', 'kept');
  target = ['--urls', url, '--cluster', 'orders', '--name', 'app'];
});
afterAll(async () => {
  await peer.close();
  fs.rmSync(folder, { recursive: true });
});

/** Runs the benchmark in its own process group. Once `when` is true, calls `act`. */
async function bench(
  args: readonly string[],
  during?: { when(child: ChildProcess): Promise<boolean>; act(child: ChildProcess): unknown },
) {
  const data = fs.mkdtempSync(path.join(folder, 'data-'));
  const json = `${data}.json`;
  const common = ['--repeat', '1', '--seconds', '0.1', '--json', json, '--data', data];
  const child = spawn(process.execPath, [main, ...common, ...args], {
    env: { ...process.env, COTERIE_SECRET: secret },
    detached: true,
  });
  const closed = once(child, 'close');
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  if (during !== undefined) {
    while (child.exitCode === null && !(await during.when(child))) await sleep(20);
    await during.act(child);
  }
  const [code] = (await closed) as [number];
  expect(fs.readdirSync(data)).toEqual([]);
  const rows = fs.existsSync(json) ? ((JSON.parse(fs.readFileSync(json, 'utf8')) as Run).rows as Row[]) : [];
  const causes = rows.flatMap(({ errorCodes = {} }) => Object.keys(errorCodes));
  // A slow machine does not sustain the open loops.
  return { code, output, rows, errors: causes.filter((cause) => !cause.startsWith('dropped')) };
}

async function expectCleanCluster(): Promise<void> {
  expect((await peer.range({ all: true })).entries).toMatchObject([{ key: 'app/bench/1', value: 'kept' }]);
  expect(await peer.leases()).toEqual([]);
}

describe('the benchmark of a running cluster', { timeout }, () => {
  it('runs every workload under its prefix, and leaves nothing behind', async () => {
    const { code, output, rows, errors } = await bench(['cluster', ...target, '--prefix', 'app/']);
    expect(code, output).toBe(0);
    expect(rows).toHaveLength(cells.filter((cell) => supports('urls', cell)).length);
    expect(errors).toEqual([]);
    await expectCleanCluster();
  });

  it.skipIf(lacks('signals')).each(['SIGINT', 'SIGHUP'])(
    'cleans up after a terminal sends %s to all its processes',
    async (signal) => {
      const args = ['cluster', ...target, '--prefix', 'app/', '--cases', 'keep-alive', '--seconds', '60'];
      const { code, output } = await bench(args, {
        when: async () => (await peer.leases()).length > 0,
        act: (child) => process.kill(-child.pid!, signal),
      });
      expect(code).toBe(1);
      expect(output).toContain(`interrupted by ${signal}`);
      expect(output).not.toContain('    at ');
      await expectCleanCluster();
    },
  );

  it('counts calls that fail after their row, and saves the results if the cluster is gone', async () => {
    const [port = 0] = await freePorts(1);
    const url = `ws://127.0.0.1:${port}`;
    const doomed = await openPeer({
      name: 'a',
      dataDir: path.join(folder, 'doomed'),
      listen: { port, host: '127.0.0.1' },
      cluster: { id: 'doomed', peers: { a: url }, secret },
    });
    onTestFinished(() => doomed.close());
    const args = ['--urls', url, '--cluster', 'doomed', '--cases', 'put', '--clients', '4', '--seconds', '0.9'];
    const { code, output, rows } = await bench(args, {
      // Loading the keys takes about 100 revisions.
      when: async () => (await doomed.range({ all: true }, { limit: 1 })).revision > 110,
      act: () => doomed.close(),
    });
    expect(code).toBe(1);
    expect(rows[0]?.errors).toBeGreaterThan(0);
    expect(output).toContain('coterie del --prefix coterie-bench-');
  });

  it('stops before any load if the client may not write there', async () => {
    const { code, output } = await bench(target);
    expect(code).toBe(1);
    expect(output).toContain('ERR_PERMISSION');
    expect(output).not.toContain('[1/');
  });
});

const hasGoClient = canRun('go', 'version') && fs.existsSync('/usr/share/gocode/src/go.etcd.io/etcd');

describe('the Go load program', { timeout }, () => {
  it.skipIf(lacks({ "Go and etcd's Go client": hasGoClient }))('runs every workload against the gateway', async () => {
    const cases =
      'put,get,get-serializable,range,range-random,mixed,cas,cas-hot,keep-alive,watch,get-old,get-old-hot,range-old';
    const { code, output, rows, errors } = await bench(['cluster', '--systems', 'coterie-go', '--cases', cases]);
    expect(code, output).toBe(0);
    expect(new Set(rows.map((row) => row.case))).toEqual(new Set(cases.split(',')));
    expect(errors).toEqual([]);
  });
});

it.skipIf(lacks({ Redis: canRun('redis-server') }))(
  'runs the one-host cases on all four systems',
  { timeout },
  async () => {
    const { code, output, rows, errors } = await bench(['cluster', '--cases', 'host-put,host-get,host-lock']);
    expect([code, errors, rows.length], output).toEqual([0, [], 12]);
    expect(output).toContain('Against Redis');
  },
);

it('measures the cold calls of a stored release beside this build', { timeout }, async () => {
  const args = ['cluster', '--against', '0.9.0', '--cases', 'cold-put', '--systems', 'coterie'];
  const { code, output, rows, errors } = await bench(args);
  expect([code, errors], output).toEqual([0, []]);
  expect(rows).toMatchObject([{ system: 'coterie', ratios: [{ against: 'other' }] }, { system: 'other' }]);
  expect(rows.map((row) => row.loopStallMs)).toEqual([undefined, undefined]);
  expect(output).toContain('Against the other build');
});

it.skipIf(lacks('signals'))('resumes the suspended systems when it is interrupted', { timeout }, async () => {
  const suspended = (group: number): string[] =>
    execFileSync('ps', ['-A', '-o', 'pgid=,stat='], { encoding: 'utf8' })
      .split('\n')
      .filter((line) => new RegExp(`^ *${group} +T`).test(line));
  let group = 0;
  const { code, output } = await bench(['compare', '--cases', 'members', '--seconds', '0.9'], {
    when: (child) => Promise.resolve(suspended((group = child.pid!)).length > 0),
    act: () => process.kill(-group, 'SIGINT'),
  });
  expect([code, suspended(group)]).toEqual([1, []]);
  expect(output).toContain('interrupted by SIGINT');
});

it('compares two builds in a case of the cluster suite', { timeout }, async () => {
  const against = fileURLToPath(new URL('../..', import.meta.url));
  const args = ['compare', '--against', against, '--cases', 'values', '--clients', '2', '--systems', 'coterie-remote'];
  const { code, output, rows, errors } = await bench(args);
  expect([code, errors], output).toEqual([0, []]);
  const expected = [16, 4 << 10, 256 << 10].flatMap((bytes) => [`coterie-remote ${bytes}`, `other-remote ${bytes}`]);
  expect(rows.map(({ system, valueBytes }) => `${system} ${valueBytes}`)).toEqual(expected);
  expect(output).toMatch(/^4 KiB, 2 clients +coterie-remote +\S+ unresolved +\S+ \(/m);
});
