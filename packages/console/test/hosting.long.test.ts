import { fork } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { Certificates } from '@coterie/examples/certificates';
import { createConsole } from '@coterie/console';
import Fastify, { type FastifyRequest } from 'fastify';
import { expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { servedMembers, stop } from '../../cli/test/served-members.js';
import { chromiumPath, launch, Tab } from './browser.js';
import { openMember, secrets, Visitor } from './served-console.js';

const { directory, serve } = servedMembers();
const chromium = { chromium: chromiumPath !== undefined };

test('works as a Fastify route, whose request reaches authenticate', async () => {
  await using peer = await openMember();
  const authenticate = (request: FastifyRequest) => ({ name: request.protocol, roles: { '': 'write' } }) as const;
  const app = Fastify().all('/ops/console/*', createConsole(peer, { authenticate }));
  onTestFinished(() => app.close());
  const visitor = new Visitor(`${await app.listen({ port: 0, host: '127.0.0.1' })}/ops/console`);
  await visitor.act('put', { key: 'k', text: 'v', ifRevision: 0 });
  expect((await peer.get('k'))?.value).toBe('v');
});

test.skipIf(lacks(chromium, 'openssl', 'signals'))('coterie serve signs users in over TLS', async () => {
  const { certFile, keyFile } = (await Certificates.make(directory(), new Map([['a', '127.0.0.1']]))).filesOf('a');
  const member = serve(
    `--name a --listen 127.0.0.1:0 --http https://127.0.0.1:0 --console --console-read-only --cert-file ${certFile} --key-file ${keyFile}`,
    { COTERIE_SECRET: secrets.cluster },
  );
  const [url] = /https:\S+\/console\//.exec(await member.saw('/console/'))!;
  await using browser = await launch();
  const tab = await Tab.open(browser, url);
  await tab.signIn('', secrets.cluster);
  await tab.sees('1 of 1');
  await tab.sees('read-only');
  expect(await tab.page.context().cookies()).toMatchObject([
    { secure: true, httpOnly: true, path: '/console/console-api' },
  ]);
  expect(await stop(member)).toBe(0);
});

test.skipIf(lacks(chromium, 'signals'))(
  'the demo shows its samples, survives its leader, and cleans up',
  { timeout: 180_000 },
  async () => {
    const data = directory();
    const main = new URL('../../../examples/dist/demo/main.js', import.meta.url);
    const demo = fork(main, ['--console', '--data', data], { execArgv: [], stdio: ['pipe', 'pipe', 'inherit', 'ipc'] });
    const ended = once(demo, 'exit');
    onTestFinished(async () => {
      demo.kill();
      await ended;
    });
    let output = '';
    demo.stdout!.on('data', (chunk) => (output += String(chunk)));
    await expect.poll(() => output, { timeout: 90_000 }).toMatch(/(?=[^]*leads)[^]*Press Enter/);
    await using browser = await launch();
    const tab = await Tab.open(browser, /is at (\S+)/.exec(output)![1]!);
    await tab.sees('3 of 3');
    demo.stdin!.write('\n');
    await tab.sees('unreachable');
    await tab.follow('Coordination');
    await tab.sees('billing/invoices');
    await tab.follow('Services');
    await tab.sees(/\d passing/);
    await tab.go('config?namespace=payments/prod');
    await tab.button('Edit: apiKey').click();
    await tab.confirm('Add to draft', { value: 'a new secret' });
    await tab.button('Review and publish').click();
    await tab.sees('••••••••', tab.dialog);
    expect(await tab.page.content()).not.toContain('a new secret');
    await tab.confirm('Publish');
    await tab.sees('main: v4');
    demo.kill('SIGINT');
    expect(await ended).toEqual([0, null]);
    expect(fs.readdirSync(data)).toEqual([]);
  },
);
