import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, expect, test } from 'vitest';
import * as current from '../../src/index.js';
import { importRelease } from './import-release.js';
import { lastRelease } from './released-build.mjs';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-secrets-'));
let released: typeof current;
beforeAll(async () => {
  released = await importRelease(lastRelease, folder);
});
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

const [secret, next] = ['the secret of this cluster', 'the secret that replaces it'];

test.each<[string, string | string[]]>([
  [`${secret}\n`, `${secret}\n`],
  [`${secret}\n`, secret],
  [secret, `${secret}\n`],
  [`\ufeff${secret}\r\n`, secret],
  [` ${secret} \n\n`, ` ${secret} \n\n`],
  [`${secret}\n`, [`${next}\n`, `${secret}\n`]],
])('a released process with %j and a current one with %j accept each other', async (ofReleased, ofCurrent) => {
  const [a = 0, b = 0] = await freePorts(2);
  const peers = { a: `ws://127.0.0.1:${a}`, b: `ws://127.0.0.1:${b}` };
  const cluster = { id: 'secrets', peers };
  await using old = await released.openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port: a },
    cluster: { ...cluster, secret: ofReleased },
  });
  await using now = await current.openPeer({
    name: 'b',
    dataDir: ':memory:',
    listen: { port: b },
    cluster: { ...cluster, secret: ofCurrent },
  });
  await Promise.all([old.ready(), now.ready()]);

  await using oldClient = await released.connect({ urls: [peers.b], cluster: { id: 'secrets', secret: ofReleased } });
  const own = [ofCurrent].flat().at(-1);
  await using client = await current.connect({ urls: [peers.a], cluster: { id: 'secrets', secret: own } });
  await oldClient.put('key', 'value');
  expect((await client.get('key'))?.value).toBe('value');

  await expect(
    current.connect({ urls: [peers.a], cluster: { id: 'secrets', secret: `${secret}!\n` } }),
  ).rejects.toMatchObject({ code: 'ERR_UNAUTHENTICATED' });
});

test("a named client's secret is refused if it is the cluster secret plus a newline", async () => {
  const cluster = { id: 'secrets', secret, peers: { a: 'ws://127.0.0.1:1' } };
  const clients = { billing: { secret: `${secret}\n`, roles: { 'billing/': 'write' } } } as const;
  await expect(
    current.openPeer({ name: 'a', dataDir: ':memory:', listen: { port: 0 }, cluster, clients }),
  ).rejects.toMatchObject({
    code: 'ERR_INVALID_ARGUMENT',
    argument: 'clients.billing.secret',
  });
});
