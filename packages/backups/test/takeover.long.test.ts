import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { openSharedPeer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';

const fresh = temporaryPaths();

const hangingHost = `import { openSharedPeer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
const put = () => new Promise(() => console.log('uploading'));
const peer = await openSharedPeer(JSON.parse(process.argv[1]));
await scheduleBackups(peer, { to: { put, get: put, list: put, delete: put }, schedule: '* * * * * *' });`;

test('a worker takes over the member and the run of a host that dies in an upload', { timeout: 180_000 }, async () => {
  const member = { name: 'a', dataDir: fresh(), cluster: { id: 'shop', solo: true } } as const;
  const args = ['--input-type=module', '-e', hangingHost, JSON.stringify(member)];
  const host = spawn(process.execPath, args, { cwd: import.meta.dirname, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void host.kill('SIGKILL'));
  await once(host.stdout, 'data');
  await using worker = await openSharedPeer(member);
  const to = fresh();
  await scheduleBackups(worker, { to, schedule: '* * * * * *' });
  expect(worker.peer).toBeUndefined();
  host.kill('SIGKILL');
  await expect.poll(() => fs.readdirSync(to), { timeout: 120_000 }).toContainEqual(expect.stringMatching(/\.backup$/));
});
