import dns from 'node:dns';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import type { ClientPort } from '../src/clients/client-port.js';
import { lastingFault, MemberDialler, type MemberDiallerOptions } from '../src/clients/member-dialler.js';
import { Connection } from '../src/connection/connection.js';
import { closeAfterwards, Journal, open, type End } from './ends.js';

const clients = { proofOf: () => undefined, accept: () => undefined };
const file = (name: string): string => fileURLToPath(new URL(`fixtures/${name}`, import.meta.url));
const ofHost = { certFile: file('localhost-cert.pem'), keyFile: file('localhost-key.pem') };
const ofPeer = { certFile: file('n1.crt'), keyFile: file('n1.key') };

function dialFrom(end: Pick<End, 'peer'>, more: Partial<MemberDiallerOptions> = {}): () => Promise<unknown> {
  const dialler = new MemberDialler({
    clusterId: 'c',
    secrets: [],
    insecure: false,
    dialTimeoutMs: 2_000,
    keepAliveMs: 1_000,
    logger: new Journal(),
    ...more,
  });
  closeAfterwards(dialler);
  return () => dialler.dial(end.peer.address, new AbortController().signal);
}

async function connected(): Promise<{ port: ClientPort; member: ClientPort }> {
  const members: ClientPort[] = [];
  const end = await open(1, { clients: { ...clients, accept: (member: ClientPort) => void members.push(member) } });
  const { port } = (await dialFrom(end)()) as { port: ClientPort };
  await expect.poll(() => members, { timeout: 20_000 }).toHaveLength(1);
  return { port, member: members[0]! };
}

it('a listener refuses a client beyond maxClients during the handshake, and names the limit', async () => {
  const dial = dialFrom(await open(1, { clients, limits: { maxClients: 1 } }));
  await dial();
  await expect(dial()).rejects.toThrow('1 clients are connected here (limit maxClients)');
});

it('at maxClients, a listener closes a connection of the account with the most, to admit another', async () => {
  const secret = 'a secret that is long enough for a client';
  const ports: ClientPort[] = [];
  const service = { proofOf: () => [secret], accept: (port: ClientPort) => void ports.push(port) };
  const end = await open(1, { clients: service, limits: { maxClients: 3 } });
  const [one, two] = [
    dialFrom(end, { name: 'one', secrets: [secret] }),
    dialFrom(end, { name: 'two', secrets: [secret] }),
  ];
  for (const dial of [one, one, one, two]) await dial();
  await expect
    .poll(() => ports.map(({ whyClosed }) => whyClosed !== undefined), { timeout: 20_000 })
    .toEqual([false, false, true, false]);
  for (const dial of [one, two]) await expect(dial()).rejects.toThrow('limit maxClients');
});

it("a listener accepts an unnamed client with a peer's certificate, but not one without a certificate", async () => {
  const tls = { ...ofHost, caFile: file('ca.crt'), requestCert: true };
  const end = await open(1, { clients, listen: { port: 0, tls }, tls, checkNames: true });
  const trusted = { caFile: ofHost.certFile };
  await dialFrom(end, { tls: { ...ofPeer, ...trusted } })();
  const error: unknown = await dialFrom(end, { tls: trusted })().catch((each: unknown) => each);
  expect(lastingFault(error, 'URL', 'c')).toMatchObject({
    code: 'ERR_UNAUTHENTICATED',
    message: 'URL refuses this client: it requires a client certificate, and none was presented',
  });
});

it.each([
  ['n2-expired', /rejects the certificate presented to it: it expired on \d{4}/],
  ['n2-foreign', /rejects the certificate presented to it: it was issued by "CN=other-ca"/],
])(
  'a client with the certificate %s gets ERR_UNAUTHENTICATED with the reason for its rejection',
  async (name, message) => {
    const tls = { ...ofHost, caFile: file('ca.crt'), requestCert: true };
    const end = await open(1, { clients, listen: { port: 0, tls }, tls, checkNames: true });
    const own = { certFile: file(`${name}.crt`), keyFile: file(`${name}.key`), caFile: ofHost.certFile };
    const error: unknown = await dialFrom(end, { tls: own })().catch((each: unknown) => each);
    expect(lastingFault(error, 'URL', 'c')).toMatchObject({
      code: 'ERR_UNAUTHENTICATED',
      message: expect.stringMatching(message),
    });
  },
);

it("a dial error names the hosts in the server's certificate if it is not for the dialed address", async () => {
  const end = await open(1, { clients, listen: { port: 0, tls: ofPeer } });
  await expect(dialFrom(end, { tls: { caFile: file('ca.crt') } })()).rejects.toThrow(
    'its certificate is for DNS:n1, not for 127.0.0.1',
  );
});

it('a dial error suggests wss: when a TLS port is dialed without TLS', async () => {
  const end = await open(1, { clients, listen: { port: 0, tls: ofHost } });
  const peer = { ...end.peer, address: end.peer.address.replace('wss:', 'ws:') };
  await expect(dialFrom({ peer })()).rejects.toThrow('if it uses TLS, write wss: in its address');
});

it('a dial error suggests ws: when a plain port is dialed with TLS', async () => {
  const end = await open(1, { clients });
  const peer = { ...end.peer, address: end.peer.address.replace('ws:', 'wss:') };
  await expect(dialFrom({ peer })()).rejects.toThrow(/it does not use TLS.*write ws: in its address/);
});

it.skipIf(lacks('loopbackAddresses'))(
  'a refused dial to a host with several addresses names each address in its error',
  async () => {
    const end = await open(1, { clients });
    const { port } = new URL(end.peer.address);
    await end.transport.close();
    const addresses = ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 }));
    const lookup = vi.spyOn(dns, 'lookup').mockImplementation((...args: unknown[]) => {
      setImmediate(args.at(-1) as (error: null, found: object[]) => void, null, addresses);
    });
    onTestFinished(() => lookup.mockRestore());
    const twice = { peer: { ...end.peer, address: `ws://localhost:${port}` } };
    await expect(dialFrom(twice)()).rejects.toMatchObject({
      message: `connect ECONNREFUSED 127.0.0.1:${port}; connect ECONNREFUSED 127.0.0.2:${port}`,
      reason: 'refused',
    });
  },
);

it('a client delivers all answers in order before it reports the close that follows them', async () => {
  const { port, member } = await connected();
  const answers = Array.from({ length: 20_000 }, (_, n) => n);
  const seen: unknown[] = [];
  port.on('message', (answer) => seen.push(answer));
  const closed = new Promise((resolve) => port.on('close', () => resolve([...seen])));
  for (const answer of answers) member.postMessage(answer);
  member.close();
  expect(await closed).toEqual(answers);
});

it('a client delivers a backlog of 5,000 answers within two event-loop iterations', async () => {
  const { port, member } = await connected();
  const iterations: number[] = [];
  let iteration = 0;
  let ticking = setImmediate(function tick() {
    iteration++;
    ticking = setImmediate(tick);
  });
  onTestFinished(() => clearImmediate(ticking));
  port.on('message', () => iterations.push(iteration));
  for (let n = 0; n < 5_000; n++) member.postMessage(n);
  await expect.poll(() => iterations, { timeout: 20_000 }).toHaveLength(5_000);
  expect(iterations.at(-1)! - iterations[0]!).toBeLessThanOrEqual(1);
});

it('a call made while handling the last answer of a backlog is sent in the same event-loop iteration', async () => {
  const { port, member } = await connected();
  const sentInIteration = new Promise((resolve) => {
    port.on('message', (n) => {
      if (n !== 63) return;
      port.postMessage('next');
      // Timers run before the immediates of the next iteration.
      const send = vi.spyOn(Connection.prototype, 'send');
      onTestFinished(() => send.mockRestore());
      setTimeout(() => resolve(send.mock.calls.length), 1);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    });
  });
  for (let n = 0; n < 64; n++) member.postMessage(n);
  expect(await sentInIteration).toBe(1);
});
