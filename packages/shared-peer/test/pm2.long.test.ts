import fs from 'node:fs';
import http from 'node:http';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { describe, expect, it, vi } from 'vitest';
import { openSharedPeer } from 'coterie';
import { temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { hostOptions, pauseReport, workerFile } from './hosts.js';
import { ownPm2 } from '@coterie/test-support/own-pm2';

/** The full size is 10 reloads of 4 workers on each host. */
const reloads = Number(process.env.PM2_RELOADS ?? 2);
const instances = Number(process.env.PM2_WORKERS ?? 2);

/** Resolves with what went wrong, if anything. */
function request(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const sent = http.get({ host: '127.0.0.1', port, agent: false }, (response) => {
      let body = '';
      response.on('data', (chunk: Buffer) => (body += String(chunk)));
      response.on('close', () => resolve(response.statusCode === 200 ? undefined : `${response.statusCode} ${body}`));
    });
    sent.on('error', (error) => resolve(String(error)));
  });
}

// On Windows, all PM2 daemons of a machine use the same named pipes, whatever their PM2_HOME.
describe.skipIf(process.platform === 'win32')('PM2 in cluster mode', () => {
  it('closes a worker gracefully with PM2_KILL_USE_MESSAGE', async () => {
    const [[options], [port], home] = [await hostOptions(1), await freePorts(1), temporaryFolder()];
    const pm2 = ownPm2(home, { PM2_KILL_USE_MESSAGE: '1', SHARED_OPTIONS: JSON.stringify(options), HTTP_PORT: port });
    await pm2('start', workerFile, '--instances', '1', '--kill-timeout', '15000');
    await vi.waitFor(async () => expect(await request(port!)).toBeUndefined(), { timeout: 120_000 });
    await pm2('stop', 'all');
    expect(fs.readFileSync(path.join(home, 'pm2.log'), 'utf8').includes('SIGKILL')).toBe(false);
  }, 180_000);

  it.each([1, 3] as const)(
    'fails no request during reloads of %i host(s)',
    async (count) => {
      const hosts = await hostOptions(count);
      const ports = await freePorts(count);
      const home = temporaryFolder();
      const pm2 = ownPm2(home);
      const apps = hosts.map((options, at) => ({
        ...{ name: options.name, script: workerFile, exec_mode: 'cluster', instances },
        // PM2 replaces a worker that is not listening after 3 s, which a busy machine may need to start Node.js.
        listen_timeout: 60_000,
        env: { SHARED_OPTIONS: JSON.stringify(options), HTTP_PORT: ports[at] },
      }));
      fs.writeFileSync(path.join(home, 'apps.json'), JSON.stringify({ apps }));
      await pm2('start', path.join(home, 'apps.json'));
      for (const port of ports)
        await vi.waitFor(async () => expect(await request(port)).toBeUndefined(), { timeout: 120_000 });
      await using shared = await openSharedPeer(hosts[0]!);
      const before = Number((await shared.get('counter'))?.value);
      // Otherwise this process could become the host.
      await shared.close();

      const failures: string[] = [];
      const pausesMs: number[] = [];
      let [served, longestMs, loading] = [0, 0, true];
      const load = [...ports, ...ports].map(async (port) => {
        while (loading) {
          const startedMs = performance.now();
          const failure = await request(port);
          if (failure === undefined) served++;
          else failures.push(failure);
          longestMs = Math.max(longestMs, performance.now() - startedMs);
          await sleep(20);
        }
      });
      try {
        for (let round = 0; round < reloads; round++) {
          for (const { name } of apps) await pm2('reload', name!);
          pausesMs.push(longestMs);
          longestMs = 0;
        }
      } finally {
        loading = false;
        await Promise.all(load);
      }

      console.log(pauseReport(`${reloads} reloads of ${count} x ${instances} workers, ${served} requests`, pausesMs));
      expect(failures).toEqual([]);
      await using after = await openSharedPeer(hosts[0]!);
      expect(Number((await after.get('counter'))?.value)).toBe(before + served);
      const listed = JSON.parse(await pm2('jlist')) as { pm2_env: { restart_time: number } }[];
      const restarts = listed.map((app) => app.pm2_env.restart_time);
      expect(restarts).toEqual(Array.from({ length: count * instances }, () => reloads));
    },
    1_800_000,
  );
});
