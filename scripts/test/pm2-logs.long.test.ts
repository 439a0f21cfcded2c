import fs from 'node:fs';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Folder } from '../install/folder.mjs';
import { releaseTarball } from '../release/tarball.mjs';
import { temporaryFolder } from '../../packages/coterie/test/thread/threaded.js';
import { hostOptions, secret } from '../../packages/shared-peer/test/hosts.js';
import { ownPm2 } from '@coterie/test-support/own-pm2';

const application = `import { setTimeout as sleep } from 'node:timers/promises';
import { closeOnSignals, createCron, createLocks, createQueue, openSharedPeer } from 'coterie';

const kv = await openSharedPeer(JSON.parse(process.env.OPTIONS));
closeOnSignals([kv]);
process.send('ready');
await kv.ready();
const queue = createQueue(kv, { name: 'mail' });
queue.process(async ({ id }) => {
  if (process.env.name === 'throwing') throw new Error('the template is missing');
  await createLocks(kv).mutex(id).run(() => sleep(300));
  console.log('sent');
});
await createCron(kv).schedule('tick', '* * * * * *', async ({ signal }) => {
  await queue.add({});
  await sleep(800, undefined, { signal });
});
`;

let folder: Folder;
beforeAll(() => {
  folder = new Folder();
  folder.npm('install', '--no-audit', '--no-fund', releaseTarball(folder.path));
  folder.write('app.mjs', application);
}, 600_000);
afterAll(() => folder.remove());

/** Starts the installed application under PM2, once for each name. */
async function start(optionsByName: Record<string, object>, instances: number) {
  const home = temporaryFolder();
  const [pm2, file] = [ownPm2(home), path.join(home, 'apps.json')];
  const apps = Object.entries(optionsByName).map(([name, options]) => ({
    ...{ name, instances, script: 'app.mjs', cwd: folder.path, exec_mode: 'cluster' },
    ...{ wait_ready: true, listen_timeout: 60_000, kill_timeout: 35_000, env: { OPTIONS: JSON.stringify(options) } },
  }));
  fs.writeFileSync(file, JSON.stringify({ apps }));
  // PM2 starts two applications at a time. On a busy machine, they would wait for a third until they rightly warn.
  await pm2('ping');
  await Promise.all(apps.map(({ name }) => pm2('start', file, '--only', name)));
  const logs = async (name: string, stream: string) =>
    (await pm2('logs', name, stream, '--nostream', '--lines', '1000'))
      .split('\n')
      .filter((line) => line.includes(' | '));
  return { pm2, logs };
}

test(
  'pm2 logs shows a wrong secret, a wrong address and a throwing job within 15 s',
  { timeout: 180_000 },
  async () => {
    const [[a, b], [throwing], [port]] = [await hostOptions(3), await hostOptions(1), await freePorts(1)];
    const [c, d] = await hostOptions(3);
    const { logs } = await start(
      {
        ...{ right: a!, mistyped: { ...b, cluster: { ...b!.cluster, secret: `${secret}!` } } },
        ...{ caller: c!, moved: { ...d, listen: { ...d!.listen, port } }, throwing: throwing! },
      },
      1,
    );
    await new Promise((resolve) => setTimeout(resolve, 12_000));
    const [mistyped, caller, thrown] = await Promise.all(
      ['mistyped', 'caller', 'throwing'].map(async (name) => (await logs(name, '--err')).join('\n')),
    );
    expect(mistyped).toMatch(/COTERIE_REFUSED.*CoterieWarning.*cluster\.secret/);
    expect(mistyped).not.toContain(secret);
    expect(caller).toMatch(/COTERIE_NO_QUORUM.*'b' is up.*correct its address/);
    expect(thrown).toMatch(/COTERIE_HANDLER.*the template is missing/);
  },
);

test.each([1, 3] as const)('five reloads on %i hosts log no warning', { timeout: 300_000 }, async (hosts) => {
  const options = await hostOptions(hosts);
  const { pm2, logs } = await start(Object.fromEntries(options.map((each) => [each.name!, each])), 2);
  const sent = async () => (await logs('all', '--out')).length;
  for (let reload = 0; reload <= 5; reload++) {
    if (reload > 0) await pm2('reload', options[reload % hosts]!.name!);
    await expect.poll(sent, { timeout: 60_000, interval: 500 }).toBeGreaterThan(await sent());
  }
  expect(await logs('all', '--err')).toEqual([]);
});
