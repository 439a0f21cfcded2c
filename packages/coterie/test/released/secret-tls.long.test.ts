import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import * as current from '../../src/index.js';
import { importRelease } from './import-release.js';
import { lastRelease } from './released-build.mjs';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-secret-tls-'));
let released: typeof current;
beforeAll(async () => {
  released = await importRelease(lastRelease, folder);
});
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

const [id, secret] = ['the-cluster-id', 'a secret of thirty-two characters'];

/** Forwards a new port to `target`, and records both directions. @returns the new port */
async function record(target: number, into: Buffer[]): Promise<number> {
  const server = net.createServer((near) => {
    const far = net.connect(target, '127.0.0.1');
    for (const [from, to] of [[near, far] as const, [far, near] as const]) {
      from.on('data', (chunk: Buffer) => into.push(chunk)).on('error', () => to.destroy());
      from.pipe(to);
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as net.AddressInfo).port;
}

function expectNoLeak(traffic: readonly Buffer[]): void {
  const text = Buffer.concat(traffic).toString('latin1');
  expect(text).not.toBe('');
  for (const word of [id, secret, 'private-key', 'private-value']) expect(text).not.toContain(word);
}

test("members and clients of the last release and of this build connect with tls: 'secret'", async () => {
  const [a = 0, b = 0] = await freePorts(2);
  const traffic: Buffer[] = [];
  const peers = { a: `wss://127.0.0.1:${await record(a, traffic)}`, b: `wss://127.0.0.1:${await record(b, traffic)}` };
  const common = { dataDir: ':memory:', cluster: { id, secret, peers } };
  await using old = await released.openPeer({ ...common, name: 'a', listen: { port: a, tls: 'secret' } });
  await using now = await current.openPeer({ ...common, name: 'b', listen: { port: b, tls: 'secret' } });
  await Promise.all([old.ready(), now.ready()]);

  await using oldClient = await released.connect({ urls: [peers.b], cluster: { id, secret }, tls: 'secret' });
  await using client = await current.connect({ urls: [peers.a], cluster: { id, secret }, tls: 'secret' });
  await oldClient.put('private-key', 'private-value');
  expect((await client.get('private-key'))?.value).toBe('private-value');
  expectNoLeak(traffic);
}, 60_000);
