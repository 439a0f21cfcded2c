import { freePort } from '@coterie/examples/free-ports';
import { openPeer } from 'coterie';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { openCluster, run, secret, start } from './command.js';

vi.setConfig({ testTimeout: 120_000 });

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-connection-'));
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

const fixture = (name: string): string =>
  fs.readFileSync(new URL(`../../transport-ws/test/fixtures/${name}`, import.meta.url), 'utf8');

test('secret, TLS and txn files work with BOM and CRLF', async () => {
  const save = (name: string, text: string): string => {
    fs.writeFileSync(path.join(folder, name), `\ufeff${text}\n\n`.replaceAll('\n', '\r\n'));
    return path.join(folder, name);
  };
  const port = await freePort();
  const url = `wss://127.0.0.1:${port}`;
  const cert = fixture('localhost-cert.pem');
  const tls = { cert, key: fixture('localhost-key.pem'), ca: cert + fixture('ca.crt') };
  await using peer = await openPeer({
    name: 'localhost',
    dataDir: ':memory:',
    listen: { port, tls },
    cluster: { id: 'tls', secret, peers: { localhost: url } },
  });
  await peer.ready();
  const env = {
    ...{ COTERIE_URLS: url, COTERIE_CLUSTER: 'tls' },
    COTERIE_CA_FILE: save('ca', tls.ca),
    COTERIE_CERT_FILE: save('cert', fixture('n2.crt')),
    COTERIE_KEY_FILE: path.join(folder, 'overridden-by-the-option'),
  };
  const keyFile = save('key', fixture('n2.key'));
  const document = save('txn', '{ "success": [\n{ "op": "put", "key": "k", "value": "é" }] }');
  const args = ['txn', document, '--key-file', keyFile, '--secret-file', save('secret', secret)];
  expect(await run(env, args)).toMatchObject({ code: 0, err: '' });
  const fromVariables = { ...env, COTERIE_KEY_FILE: keyFile, COTERIE_SECRET: `${secret}\n` };
  expect((await run(fromVariables, ['get', 'k'])).out).toBe(Buffer.from('é').toString('latin1'));
});

test.skipIf(lacks('shell')).each([
  [['txn', '/dev/zero'], '16 MiB'],
  [['txn'], '16 MiB'],
  [['put', 'k', '-'], '1032192 bytes'],
  [['get', 'k', '--secret-file', '/dev/zero'], '1 MiB'],
])('%j rejects endless input and names the limit', async (args, limit) => {
  const env = { COTERIE_URLS: `ws://127.0.0.1:${await freePort()}`, COTERIE_CLUSTER: 'none' };
  const { code, err } = await start(env, args, ['sh', '-c', 'cat /dev/zero | "$@"', 'sh']).ended;
  expect(code).toBe(2);
  expect(err).toMatch(new RegExp(`^ERR_TOO_LARGE: .*${limit}`));
});

test('without a quorum, reads and lock --wait fail with ERR_NO_LEADER', async () => {
  const { peer, peers, env, close } = await openCluster();
  try {
    await Promise.all(peers.slice(1).map((each) => each.close()));
    await expect.poll(() => peer.status().leader, { timeout: 30_000 }).toBeUndefined();
    const commands = [
      ['get', 'k'],
      ['range', '--all'],
      ['lease', 'list'],
      ['put', 'k', 'v'],
      ['lock', 'l', '--wait', '1s'],
      ['lock', 'l', '--wait', '0s'],
    ];
    for (const { code, err } of await Promise.all(commands.map((args) => run(env, [...args, '--timeout', '3s']))))
      expect([code, err]).toEqual([4, expect.stringMatching(/^ERR_NO_LEADER: .*majority/)]);
  } finally {
    await close();
  }
});
