import { once } from 'node:events';
import fs from 'node:fs';
import https from 'node:https';
import net from 'node:net';
import tls from 'node:tls';
import type { LinkFault } from '@coterie/raft';
import { describe, expect, onTestFinished, test } from 'vitest';
import { channelOf } from '../src/auth/cluster-secret.js';
import { secretDialling } from '../src/auth/secret-tls.js';
import type { WsTransportOptions } from '../src/options.js';
import { WsTransport } from '../src/ws-transport.js';
import { listen, open, openPair, until, type End } from './ends.js';

const secret = 'a secret of thirty-two characters';
const bySecret = { listen: { port: 0, tls: 'secret' }, tls: 'secret', secrets: [secret] } as const;
const pem = (file: string): Buffer => fs.readFileSync(new URL(`fixtures/${file}`, import.meta.url));
const certificate = (name: string) => ({ cert: pem(`${name}.crt`), key: pem(`${name}.key`), ca: pem('ca.crt') });

/** Why a caller with these options cannot connect to `listener`. */
async function faultOf(options: Partial<WsTransportOptions>, listener: End): Promise<LinkFault | undefined> {
  let fault: LinkFault | undefined;
  const caller = await open(1, options, (id, reported) => (fault ??= id === listener.id ? reported : undefined));
  // The listener must list the caller, but its own dials are not of interest.
  listener.transport.setPeers([{ ...caller.peer, address: `wss://127.0.0.1:${await silentPort()}` }]);
  caller.transport.setPeers([listener.peer]);
  await until('a fault', () => fault !== undefined);
  expect(caller.state(listener)).not.toBe('connected');
  return fault;
}

const silentPort = (): Promise<number> => listen(net.createServer());

/** The extensions of the ClientHello or ServerHello at the start of `record`, by type (RFC 8446 §4.1). */
function extensionsOf(record: Buffer): Map<number, Buffer> {
  let at = 44 + record[43]!;
  if (record[5] === 1) at += 2 + record.readUInt16BE(at) + 2;
  else at += 3;
  const end = at + 2 + record.readUInt16BE(at);
  const extensions = new Map<number, Buffer>();
  for (at += 2; at < end; at += 4 + record.readUInt16BE(at + 2))
    extensions.set(record.readUInt16BE(at), record.subarray(at + 4, at + 4 + record.readUInt16BE(at + 2)));
  return extensions;
}

describe("tls: 'secret'", () => {
  test('connects two peers, which have no certificate to renew', async () => {
    const [a, b] = await openPair(bySecret);
    a.beat(b, 7);
    await until('the heartbeat', () => b.beats.includes(7));
    expect(a.peer.address).toMatch(/^wss:/);
    expect(a.transport.connectionStatistics().certificateExpiryMs).toEqual({ listen: undefined, dial: undefined });
  });

  test('connects although the process defaults to at most TLS 1.2', async () => {
    const { DEFAULT_MAX_VERSION } = tls;
    onTestFinished(() => void Object.assign(tls, { DEFAULT_MAX_VERSION }));
    Object.assign(tls, { DEFAULT_MAX_VERSION: 'TLSv1.2' });
    const { port } = await open(1, bySecret);
    const socket = tls.connect({ ...secretDialling, host: '127.0.0.1', port });
    await once(socket, 'secureConnect');
    expect(socket.getProtocol()).toBe('TLSv1.3');
    socket.destroy();
  });

  test('every session has an ephemeral key and its own channel binding, also a resumed one', async () => {
    const { port } = await open(1, bySecret);
    const hellos: Buffer[] = [];
    const tap = await listen(
      net.createServer((near) => {
        const far = net.connect(port, '127.0.0.1').on('error', () => undefined);
        for (const end of [near, far]) end.once('data', (first: Buffer) => hellos.push(first));
        near.pipe(far).pipe(near);
      }),
    );
    const dial = (more = {}) => tls.connect({ ...secretDialling, ...more, host: '127.0.0.1', port: tap }).resume();
    const first = dial();
    const [session] = (await once(first, 'session')) as [Buffer];
    const resumed = dial({ session, pskCallback: () => null });
    await once(resumed, 'secureConnect');
    expect([resumed.isSessionReused(), resumed.getProtocol()]).toEqual([true, 'TLSv1.3']);
    expect(channelOf(first)).toHaveLength(32);
    expect(channelOf(resumed)).not.toEqual(channelOf(first));
    for (const socket of [first, resumed]) socket.destroy();

    const [keyShare, modes, onlyEphemeral] = [51, 45, Buffer.of(1, 1)];
    expect(hellos.map((hello) => extensionsOf(hello).has(keyShare))).toEqual([true, true, true, true]);
    expect(extensionsOf(hellos[0]!).get(modes)).toEqual(onlyEphemeral);
  });

  test('refuses a wrong secret', async () => {
    const fault = await faultOf({ ...bySecret, secrets: [`not ${secret}`] }, await open(2, bySecret));
    expect(fault).toMatchObject({ reason: 'not-admitted', detail: expect.stringContaining('cluster.secret differs') });
  });

  test('refuses a listener that has no secret, although it has a certificate', async () => {
    const listener = await open(2, { listen: { port: 0, tls: certificate('n2') } });
    expect(await faultOf(bySecret, listener)).toEqual({
      reason: 'not-admitted',
      detail: 'it proves no cluster.secret',
    });
  });

  test("fails with a caller that expects a certificate, and both ends advise tls: 'secret'", async () => {
    const listener = await open(2, bySecret);
    const fault = await faultOf({ tls: certificate('n1'), secrets: [secret] }, listener);
    expect(fault).toMatchObject({ reason: 'tls', detail: expect.stringContaining("if it uses tls: 'secret'") });
    await until('the warning', () => listener.journal.lines.some((line) => line.includes("needs tls: 'secret'")));
  });

  const certificateMissing = { reason: 'not-admitted', detail: expect.stringContaining('certificate') };
  const requiringCertificate = (more = {}) => {
    const served = { ...certificate('n2'), requestCert: true, ...more };
    return open(2, { listen: { port: 0, tls: served }, secrets: [secret], checkNames: true });
  };

  test('cannot connect to a listener that requires a client certificate', async () => {
    expect(await faultOf(bySecret, await requiringCertificate())).toMatchObject(certificateMissing);
  });

  // Some releases of Node close such a socket. Others report it as authorized, and the transport must refuse it.
  test('cannot use the pre-shared key in place of a client certificate', async () => {
    const withKey = { pskCallback: () => Buffer.alloc(32) };
    const server = tls.createServer({ ...certificate('n2'), requestCert: true, ...withKey }, (to) =>
      to.end('accepted'),
    );
    const probe = tls.connect({ ...secretDialling, host: '127.0.0.1', port: await listen(server) });
    const nodeAccepts = (await probe.toArray().catch(() => [])).length > 0;
    expect(await faultOf(bySecret, await requiringCertificate(withKey))).toMatchObject(
      nodeAccepts ? certificateMissing : { reason: 'tls', detail: expect.stringContaining('closed') },
    );
  });

  test("works on an application's HTTPS server with any certificate", async () => {
    const server = https.createServer(certificate('n1-foreign'));
    await listen(server);
    const [a, b] = [await open(1, bySecret), await open(2, { ...bySecret, listen: { server, path: '/raft' } })];
    a.transport.setPeers([b.peer]);
    b.transport.setPeers([a.peer]);
    a.beat(b, 7);
    await until('the heartbeat', () => b.beats.length > 0);
    expect(b.beats).toEqual([7]);
  });

  test.each([[undefined], [['x'.repeat(31)]], [[secret, 'x'.repeat(31)]], [['x'.repeat(31) + '\r\n']]])(
    'refuses a secrets list that is missing or has a secret under 32 characters: %j',
    (secrets) => {
      for (const options of [{ listen: bySecret.listen }, { listen: { port: 0 }, tls: bySecret.tls }])
        expect(() => new WsTransport({ ...options, secrets, lenient: true })).toThrow(/^secrets .*32 characters/);
    },
  );
});
