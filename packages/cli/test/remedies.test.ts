import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { Writable } from 'node:stream';
import * as system from '@coterie/system';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
// eslint-disable-next-line coterie/package-borders -- the error must come from the code that writes it
import { Watchdog } from '../../backups/src/watchdog.js';
// eslint-disable-next-line coterie/package-borders -- the error must come from the code that writes it
import { stallMs, withSink, writeAll } from '../../mvcc/src/backup/byte-streams.js';
import { connectWith } from '../src/connection.js';
import { report } from '../src/errors.js';

/** The line that the command prints for a failed call. */
async function printedFor(call: Promise<unknown>): Promise<unknown> {
  const error = await call.catch((thrown: unknown) => thrown);
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  report(error, undefined);
  return write.mock.lastCall?.[0];
}

/** The directory of a shared peer on whose socket no process listens. */
function unhostedDirectory(): string {
  const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-'));
  onTestFinished(() => fs.rmSync(dataDir, { recursive: true, force: true }));
  const endpoint = { clusterId: 'test', address: 'socket', token: '0'.repeat(64) };
  fs.writeFileSync(path.join(dataDir, 'SOCKET'), JSON.stringify(endpoint));
  return dataDir;
}

describe('a command with --data-dir advises checking the application', () => {
  const advice = /^ERR_NO_LEADER: .*; check that the application is running\. .*coterie serve --data-dir.*\n$/;

  test('if no process holds the directory', async () => {
    expect(await printedFor(connectWith({ 'data-dir': unhostedDirectory() }))).toMatch(advice);
  });

  test('if the holder of the directory does not answer', async () => {
    const dataDir = unhostedDirectory();
    fs.writeFileSync(path.join(dataDir, 'HOLDER'), '');
    expect(await printedFor(connectWith({ 'data-dir': dataDir, timeout: '50ms' }))).toMatch(advice);
  });
});

describe('a backup command advises checking the storage', () => {
  const advice = /^ERR_TIMEOUT: .*; check the storage and its connection\n$/;

  test('if an upload stalls', async () => {
    const watchdog = new Watchdog({
      now: () => 0,
      setInterval: (check) => setInterval(check, 1),
      clearInterval: (timer) => clearInterval(timer as NodeJS.Timeout),
    });
    const upload = watchdog.run('the upload', new AbortController().signal, () => new Promise(() => undefined));
    expect(await printedFor(upload)).toMatch(advice);
  });

  test('if the output stream stalls', async () => {
    // Fake timers do not affect the product's timers.
    const timer = vi.spyOn(system, 'setTimeout');
    timer.mockImplementation((run, ms) => setTimeout(run, ms === stallMs ? 1 : ms));
    onTestFinished(() => timer.mockRestore());
    const stalled = new Writable({ highWaterMark: 1, write: () => undefined });
    const backup = withSink(stalled, (writer) => writeAll(writer, () => Promise.resolve(new Uint8Array(8)), {}));
    expect(await printedFor(backup)).toMatch(advice);
  });
});

test.each([
  ['no secret', '', 'secret'],
  ['a secret that is too short for TLS', 'x'.repeat(20), 'secret'],
  ['a secret that is too short', 'x', undefined],
])("a command with %s asks for the cluster's own", async (_, secret, tls) => {
  vi.stubEnv('COTERIE_SECRET', secret);
  onTestFinished(() => void vi.unstubAllEnvs());
  const line = await printedFor(connectWith({ urls: 'wss://127.0.0.1:1', cluster: 'test', ...(tls && { tls }) }));
  expect(line).toMatch(/^ERR_INVALID_ARGUMENT: --secret-file or COTERIE_SECRET .*that the members use/);
  expect(line).not.toContain('coterie secret');
});
