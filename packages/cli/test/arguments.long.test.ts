import fs from 'node:fs';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { run } from './command.js';

// Each test starts a dozen processes, one after the other.
vi.setConfig({ testTimeout: 300_000 });

/** Accepts connections and closes them, unlike a cluster member. */
let nobody: Server;
beforeAll(async () => {
  nobody = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => nobody.listen(0, '127.0.0.1', resolve));
});
afterAll(() => new Promise((resolve) => nobody.close(resolve)));

test("the overview and each command's help have an example", async () => {
  const all = await run({}, ['help']);
  expect(all).toMatchObject({ code: 0, err: '' });
  expect((await run({}, ['--help'])).out).toBe(all.out);
  const names = ['get', 'put', 'del', 'range', 'watch', 'txn', 'lease', 'lock', 'members', 'status', 'queue'];
  for (const name of names) expect(all.out).toContain(`\n  coterie ${name}`);
  const pages = await Promise.all(names.map((name) => run({}, ['help', name])));
  pages.forEach(({ code, out }, i) => {
    expect(code).toBe(0);
    expect(out).toContain(`\n  coterie ${names[i]!}`);
  });
  expect((await run({}, ['put', '--help'])).out).toBe(pages[1]!.out);
  expect((await run({}, ['help', 'recover'])).out).toContain('--allow-learner');
});

test('--version prints the version of the package', async () => {
  const { version } = JSON.parse(fs.readFileSync(new URL('../../coterie/package.json', import.meta.url), 'utf8'));
  expect(await run({}, ['--version'])).toEqual({ code: 0, out: `${version}\n`, err: '' });
});

test.each([
  [['gte', 'k'], 'did you mean get?'],
  [['delete', 'k'], 'did you mean del?'],
  [['range', '--prefx', 'a'], 'did you mean --prefix?'],
  [['range'], 'KEY, --prefix P or --all'],
  [['put', 'k'], 'coterie put KEY VALUE'],
  [['put', 'caf\ufffd', 'v'], 'not valid UTF-8'],
  [['put', 'k', '-5'], 'write -- before'],
  [['put', 'k', 'v', '--ttl', '60'], 'needs a unit: 60s or 60ms'],
  [['get', 'k', '--revision', 'x'], 'whole number'],
  [['get', 'k', '--revision'], 'needs a value'],
  [['get', 'k', '--secret', 'x'], 'COTERIE_SECRET or --secret-file'],
  [['queue', 'waiting'], 'coterie queue waiting NAME'],
  [['queue', 'delayed', 'q', '--limit', 'x'], 'whole number'],
  [['queue', 'active', 'q', '--delayed'], 'not an option of queue active'],
  [['queue', 'show', 'q'], 'coterie queue show NAME ID'],
  [['queue', 'cancel', 'q'], 'coterie queue cancel NAME ID'],
  [['queue', 'cancel', 'q', '-x'], 'write -- before'],
  [['queue', 'drain', 'q', 'id', '--yes'], "extra argument 'id'"],
  [['queue', 'drain', 'q', '--yes=no'], 'takes no value'],
  [['lease', 'grow', '1'], 'grant, keep-alive, revoke'],
])('%j is rejected in one line, with a remedy', async (args, remedy) => {
  // No cluster is configured: the mistake must be detected before connecting.
  const { code, out, err } = await run({}, args);
  expect([code, out]).toEqual([2, '']);
  expect(err).toMatch(/^ERR_INVALID_ARGUMENT: [^\n]+\n$/);
  expect(err).toContain(remedy);
});

test('a missing cluster option exits with 2, and an unreachable cluster with 4', async () => {
  expect(await run({}, ['get', 'k'])).toMatchObject({ code: 2, err: expect.stringContaining('COTERIE_URLS') });
  const { port } = nobody.address() as AddressInfo;
  const away = ['--urls', `ws://127.0.0.1:${port}`, '--cluster', 'shell', '--timeout', '300'];
  expect((await run({}, ['get', 'k', '--urls', `ws://127.0.0.1:${port}`])).err).toContain('COTERIE_CLUSTER');
  const { code, err } = await run({}, ['get', 'k', ...away]);
  expect(code).toBe(4);
  expect(err).toMatch(/^ERR_NO_LEADER: [^\n]+--urls[^\n]+\n$/);
});
