import { freePorts } from '@coterie/examples/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { connect, type Kv, openPeer, openSharedPeer } from '../src/index.js';
import { openStore } from '../src/mvcc.js';

const fresh = temporaryPaths();
const patient = { closeTimeoutMs: 100_000 };
const cluster = { id: 'burst', secret: 'the secret of this test' };
const solo = () =>
  ({
    name: 'a',
    dataDir: fresh(),
    cluster: { id: 'burst', solo: true },
    electionTimeoutMs: 10_000,
    ...patient,
  }) as const;

async function client() {
  const [port] = await freePorts(1);
  const url = `ws://127.0.0.1:${port!}`;
  const peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port: port! },
    cluster: { ...cluster, peers: { a: url } },
  });
  onTestFinished(() => peer.close());
  return connect({ urls: [url], cluster });
}

// Most of these wait in the write queue. A lease would hide that, because its revocation waits behind them.
test.each<[string, () => Promise<Kv & { close(): Promise<void> }>]>([
  ['store', () => openStore({ dir: fresh(), ...patient })],
  ['peer', () => openPeer(solo())],
  ['peer with a thread', () => openPeer({ ...solo(), thread: true })],
  ['shared peer', () => openSharedPeer(solo())],
  ['client', client],
])('a %s completes a burst of transactions before it closes', async (_, open) => {
  const kv = await open();
  await kv.put('first', '');
  const burst = Array.from({ length: 1_000 }, (_, n) => kv.txn({ success: [kv.op.put(`key-${n}`, '')] }));
  const results = Promise.allSettled([...burst, kv.put('last', '')]);
  await kv.close();
  expect((await results).filter(({ status }) => status === 'rejected').length).toBe(0);
});
