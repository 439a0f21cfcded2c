import { freePort } from '@coterie/examples/free-ports';
import { loggerFor } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import { openPeer, type Peer } from '@coterie/peer';
import { MemberDialler } from '@coterie/transport-ws/parts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { openClient } from '../src/connect.js';
import { connect, type Client } from '../src/index.js';

let url = '';
let peer: Peer;

beforeAll(async () => {
  const port = await freePort();
  url = `ws://127.0.0.1:${port}`;
  peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'closing', peers: { a: url } },
  });
  await peer.ready();
});

afterAll(() => peer.close());

const connected = (): Promise<Client> => connect({ urls: [url], cluster: { id: 'closing' } });

/** Like `connected`, but its close has time for thousands of writes on any machine. `connect` allows 5 s. */
function patientClient(): Promise<Client> {
  const times = { requestTimeoutMs: 60_000, idleTimeoutMs: 60_000, dialTimeoutMs: 60_000, keepAliveMs: 60_000 };
  const parts = { ...times, urls: [url], logger: loggerFor(false) };
  const dialler = new MemberDialler({ ...parts, clusterId: 'closing', insecure: false, secrets: [] });
  const lasting = () => undefined;
  return openClient({ ...parts, dialler, lasting, policy: undefined, patient: true, closeTimeoutMs: 120_000 });
}

it('close() completes pending writes, even on a client that has just connected', async () => {
  const client = await connected();
  const put = client.put('first', 'v');
  await client.close();
  await expect(put).resolves.toMatchObject({ ok: true });
  expect(await peer.get('first')).toMatchObject({ value: 'v' });
});

it('close() waits for writes that are still queued behind the in-flight limit', async () => {
  const client = await patientClient();
  const count = replicatedLimits.openOperations + 200;
  const puts = Array.from({ length: count }, (_, at) => client.put(`many/${at % 100}`, 'v'));
  const settled = Promise.allSettled(puts);
  await client.close();
  const failed = (await settled).filter(({ status }) => status === 'rejected');
  expect(failed.length).toBe(0);
});

it('a write after a close is refused', async () => {
  const client = await connected();
  await client.put('last', 'v');
  await client.close();
  await expect(client.put('later', 'v')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});
