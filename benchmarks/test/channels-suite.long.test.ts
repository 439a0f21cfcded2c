import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import type { ChannelRow } from '../src/channels/channels-report.js';
import { redis } from '../src/systems/redis.js';

const main = fileURLToPath(new URL('../dist/main.js', import.meta.url));

it.skipIf(lacks({ 'redis-server': redis.unavailable() === undefined }))(
  'the channels suite compares every system with Redis',
  { timeout: 300_000 },
  async () => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
    onTestFinished(() => fs.rmSync(folder, { recursive: true }));
    const json = path.join(folder, 'channels.json');
    const args = ['channels', '--quick', '--cases', 'fan-out,broadcast-64', '--json', json, '--data', folder];
    await promisify(execFile)(process.execPath, [main, ...args]);
    const { rows } = JSON.parse(fs.readFileSync(json, 'utf8')) as { rows: ChannelRow[] };
    expect(rows.filter(({ ratios }) => (ratios?.[0]?.value ?? 0) > 0).map(({ system }) => system)).toEqual([
      ...['coterie', 'coterie-tls', 'coterie-host', 'coterie-worker', 'coterie-remote', 'coterie-thread'],
      ...['log-adapter', 'channel-adapter'],
    ]);
    expect(fs.readdirSync(folder)).toEqual(['channels.json']);
  },
);
