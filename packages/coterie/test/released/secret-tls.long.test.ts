import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { freePorts } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import * as current from '../../src/index.js';
import { installRelease } from './released-build.mjs';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-secret-tls-'));
/** Release 0.3.0, the last one without `tls: 'secret'`. */
let released: typeof current;
beforeAll(async () => {
  installRelease('7276f51', folder);
  released = await import(/* @vite-ignore */ pathToFileURL(`${folder}/node_modules/coterie/dist/index.js`).href);
});
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

const [id, secret] = ['the-cluster-id', 'a secret of thirty-two characters'];
const fixture = (file: string): string =>
  fileURLToPath(new URL(`../../../transport-ws/test/fixtures/${file}`, import.meta.url));
const certificate = { certFile: fixture('n1.crt'), keyFile: fixture('n1.key'), caFile: fixture('ca.crt') };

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

const problemsOf = (peer: current.Peer): string => JSON.stringify(peer.status().problems ?? []);

test.each([
  ['certificates', certificate, 'wss', /the TLS handshake failed/, /requires a client certificate/],
  ['no TLS', undefined, 'ws', /closed the connection|does not respond like a peer/, /the TLS handshake failed/],
])(
  'a released member with %s and a member in secret mode do not connect, and both report why',
  async (_, tls, scheme, ofReleased, ofCurrent) => {
    const [n1 = 0, n2 = 0] = await freePorts(2);
    const traffic: Buffer[] = [];
    const ports = { n1: await record(n1, traffic), n2: await record(n2, traffic) };
    const cluster = (scheme: string) => ({
      ...{ id, secret },
      peers: { n1: `${scheme}://127.0.0.1:${ports.n1}`, n2: `${scheme}://127.0.0.1:${ports.n2}` },
    });
    await using old = await released.openPeer({ name: 'n1', listen: { port: n1, tls }, cluster: cluster(scheme) });
    await using now = await current.openPeer({
      name: 'n2',
      listen: { port: n2, tls: 'secret' },
      cluster: cluster('wss'),
    });
    for (const outcome of await Promise.allSettled(
      [old, now].map((peer) => peer.put('private-key', 'private-value', { timeoutMs: 2_000 })),
    ))
      expect(outcome).toMatchObject({ reason: { code: 'ERR_NO_LEADER' } });
    await expect.poll(() => problemsOf(old), { timeout: 20_000 }).toMatch(ofReleased);
    await expect.poll(() => problemsOf(now), { timeout: 20_000 }).toMatch(ofCurrent);
    expectNoLeak(traffic);
  },
  60_000,
);

test('a released client fails, also if it is given the new option, and the member logs the remedy', async () => {
  const [port = 0] = await freePorts(1);
  const traffic: Buffer[] = [];
  const address = `127.0.0.1:${await record(port, traffic)}`;
  const warnings: string[] = [];
  const quiet = (): void => undefined;
  const logger = { debug: quiet, info: quiet, error: quiet, warn: (_: object, text = '') => void warnings.push(text) };
  await using member = await current.openPeer({
    ...{ name: 'a', logger, listen: { port, tls: 'secret' } },
    cluster: { id, secret, peers: { a: `wss://${address}` } },
  });
  await member.put('private-key', 'private-value');
  const fails = async (url: string, tls: current.ClientOptions<'secret'>['tls'], text: RegExp): Promise<void> => {
    const connecting = released.connect({ urls: [url], cluster: { id, secret }, tls, requestTimeoutMs: 2_000 });
    await expect(connecting).rejects.toMatchObject({ code: 'ERR_NO_LEADER', message: expect.stringMatching(text) });
  };
  await fails(`wss://${address}`, certificate, /handshake fail/);
  await fails(`wss://${address}`, 'secret', /handshake fail/);
  await fails(`ws://${address}`, undefined, /write wss:/);
  expect(warnings).toContain("the TLS handshake failed: the caller expects a certificate, and needs tls: 'secret'");
  expectNoLeak(traffic);
}, 60_000);

test('a released member refuses the option', async () => {
  const options = { name: 'a', listen: { port: 0, tls: 'secret' }, cluster: { id, secret, solo: true } } as const;
  await expect(released.openPeer(options)).rejects.toThrow(/^listen\.tls must be an object/);
});
