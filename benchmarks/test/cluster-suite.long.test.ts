import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from 'coterie';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { cells } from '../src/cluster/cases.js';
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
    ...{ name: 'a', dataDir: path.join(folder, 'a'), listen: { port, host: '127.0.0.1' } },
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

/** @param interruptAt sends SIGINT once the output contains this */
async function bench(args: readonly string[], interruptAt?: string) {
  const json = path.join(folder, 'run.json');
  const child = spawn(process.execPath, [main, ...args, '--repeat', '1', '--seconds', '0.1', '--json', json], {
    env: { ...process.env, COTERIE_SECRET: secret },
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      if (interruptAt !== undefined && !child.killed && output.includes(interruptAt)) child.kill('SIGINT');
    });
  }
  const [code] = (await once(child, 'close')) as [number];
  const rows = code === 0 ? (JSON.parse(fs.readFileSync(json, 'utf8')) as { rows: Row[] }).rows : [];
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
    expect(rows).toHaveLength(cells.filter((cell) => cell.case !== 'members').length);
    expect(errors).toEqual([]);
    await expectCleanCluster();
  });

  it('cleans up after an interruption', async () => {
    const { code, output } = await bench([...target, '--prefix', 'app/'], '[1/');
    expect(code).toBe(1);
    expect(output).toContain('interrupted by SIGINT');
    await expectCleanCluster();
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
  it.skipIf(!hasGoClient)('runs every workload against the gateway', async () => {
    const cases = 'put,get,get-serializable,range,mixed,cas,cas-hot,keep-alive,watch';
    const { code, output, rows, errors } = await bench(['cluster', '--systems', 'coterie-go', '--cases', cases]);
    expect(code, output).toBe(0);
    expect(new Set(rows.map((row) => row.case))).toEqual(new Set(cases.split(',')));
    expect(errors).toEqual([]);
  });
});
