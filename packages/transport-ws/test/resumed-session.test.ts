import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { ClusterSecret } from '../src/auth/cluster-secret.js';
import { Handshake } from '../src/auth/handshake.js';
import type { Hello } from '../src/wire/hello.js';

const read = (name: string): Buffer => readFileSync(new URL(`fixtures/${name}`, import.meta.url));
const identity = (name: string) => ({ cert: read(`${name}.crt`), key: read(`${name}.key`) });
const ca = read('ca.crt');
const hello: Hello = {
  version: 1,
  lane: 'control' as Hello['lane'],
  clusterId: 'x',
  from: { id: 2, name: 'n2' },
  to: { id: 1, name: 'n1' },
  incarnation: new Uint8Array(16),
  proof: new Uint8Array(),
};

test.each([
  ['without a certificate is refused', {}, 'a certificate that is trusted here is missing'],
  ['with a certificate is accepted', identity('n2'), undefined],
])('a resumed TLS session is still checked for a client certificate: a client %s', async (_, client, refusal) => {
  // Like an application's server, on which certificates are optional.
  const server = createServer({ ...identity('n1'), ca, requestCert: true, rejectUnauthorized: false });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const target = { host: '127.0.0.1', port, ca, servername: 'n1', ...client };
  const first = connect(target);
  const [session] = (await once(first, 'session')) as [Buffer];
  first.end();
  const second = connect({ ...target, session });
  const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
  onTestFinished(() => {
    second.end();
    socket.end();
  });

  expect(socket.isSessionReused()).toBe(true);
  const handshake = new Handshake(
    { secret: await ClusterSecret.of([], 'x'), lenient: false, mutual: true },
    socket,
    undefined,
  );
  const sender = { id: 2, name: 'n2', address: '' };
  expect(handshake.ofRequest(hello).whyNot(sender)).toBe(refusal);
  expect(handshake.ofHello(hello).whyNot(sender)).toBe(refusal);
  expect(handshake.whyNotClient(hello, false, [sender])).toBe(refusal);
});
