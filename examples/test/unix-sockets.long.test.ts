import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';

const cwd = fileURLToPath(new URL('../dist/unix-sockets', import.meta.url));
const node = async (...args: string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, args, { cwd, timeout: 50_000 })).stdout;

describe.skipIf(process.platform === 'win32')('streams over Unix sockets', () => {
  test('carry three secured processes and a client through a failover', async () => {
    expect(await node('main.js')).toBe('read after the leader was killed: hello\n');
  });

  test('let the process exit after unref', async () => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-unix-'));
    onTestFinished(() => fs.rmSync(folder, { recursive: true }));
    const program = `
      import { connect, openPeer } from 'coterie';
      import { unixStreams } from './unix-streams.js';
      const listen = { streams: unixStreams(process.argv[1], 'a'), tls: 'secret' };
      const cluster = { id: 'c', secret: 's'.repeat(32) };
      (await openPeer({ name: 'a', dataDir: ':memory:', listen, cluster: { ...cluster, peers: { a: 'wss://a' } } })).unref();
      await (await connect({ urls: ['wss://a'], ...listen, cluster })).unref().put('k', 'v');
      console.log('written');`;
    expect(await node('--input-type=module', '-e', program, folder)).toBe('written\n');
  });

  test('take at most 25 lines', () => {
    const source = fs.readFileSync(new URL('../src/unix-sockets/unix-streams.ts', import.meta.url), 'utf8');
    expect(source.trimEnd().split('\n').length).toBeLessThanOrEqual(25);
  });
});
