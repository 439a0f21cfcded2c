import { freePorts } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from '@coterie/peer';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { has, lacks } from '@coterie/test-support/requirements';
import { connect } from '../src/index.js';

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../transport-ws/test/fixtures/${name}`, import.meta.url));
const cluster = { id: 'shared-certificate', secret: 'the secret of this cluster' };
/** Self-signed for `localhost`. It stands for the name of a service that all members share. */
const caFile = fixture('localhost-cert.pem');
const peers: Peer[] = [];
let ports: readonly number[];

beforeAll(async () => {
  ports = await freePorts(3);
  const names = ['a', 'b', 'c'];
  const urls = Object.fromEntries(names.map((name, at) => [name, `wss://${hostAt(at)}:${ports[at]!}`]));
  const tls = { certFile: caFile, keyFile: fixture('localhost-key.pem'), caFile, servername: 'localhost' };
  // Lenient, because the certificate names none of the peers.
  for (const [at, name] of names.entries())
    peers.push(
      await openPeer({
        dataDir: ':memory:',
        ...{ name, electionTimeoutMs: 300, cluster: { ...cluster, peers: urls, lenient: true } },
        listen: { host: hostAt(at), port: ports[at]!, tls },
      }),
    );
  await Promise.all(peers.map((peer) => peer.ready({ timeoutMs: 20_000 })));
});
afterAll(() => Promise.all(peers.map((peer) => peer.close())));

const hostAt = (at: number): string => (has('loopbackAddresses') ? `127.0.0.${at + 1}` : '127.0.0.1');
const tls = { certFile: caFile, keyFile: fixture('localhost-key.pem'), caFile };

it.skipIf(lacks('loopbackAddresses'))('a given IP address needs a certificate for it, or tls.servername', async () => {
  const options = { urls: [`wss://${hostAt(1)}:${ports[1]!}`], cluster, requestTimeoutMs: 1_000 };
  await expect(connect({ ...options, tls })).rejects.toThrow(/127\.0\.0\.2/);
  await using client = await connect({
    ...options,
    requestTimeoutMs: 10_000,
    tls: { ...tls, servername: 'localhost' },
  });
  expect((await client.status()).name).toBe('b');
});

it('an advertised IP address may have a certificate for the host name that the client was given', async () => {
  const urls = [`wss://localhost:${ports[0]!}`];
  await using client = await connect({ urls, cluster, tls: { ...tls, servername: undefined } });
  await client.put('k', 'before');
  await peers[0]!.close();
  await client.put('k', 'after');
  expect((await client.status()).name).not.toBe('a');
});
