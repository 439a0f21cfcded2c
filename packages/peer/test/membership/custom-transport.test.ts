import { MemoryNetwork, type Transport, type TransportPeer } from '@coterie/raft';
import { afterEach, expect, test } from 'vitest';
import { openPeer, type Peer, type PeerOptions } from '../../src/index.js';
import { until } from '../integrity/small-cluster.js';
import { roster, untilProblem } from './growing-cluster.js';

const opened: Peer[] = [];
afterEach(() => Promise.all(opened.splice(0).map((peer) => peer.close())));

async function open(
  name: string,
  transport: Transport,
  cluster: object,
  more: Partial<PeerOptions> = {},
): Promise<Peer> {
  const options = { name, transport, advertise: `memory://${name}`, electionTimeoutMs: 300, ...more };
  const peer = await openPeer({
    dataDir: ':memory:',
    ...options,
    cluster: { id: 'x', ...cluster } as PeerOptions['cluster'],
  });
  opened.push(peer);
  return peer;
}

/** A transport with only the methods that the port had before requests. */
function basic(inner: Transport, onPeers: (peers: readonly TransportPeer[]) => void = () => undefined): Transport {
  return {
    start: inner.start.bind(inner),
    close: inner.close.bind(inner),
    send: inner.send.bind(inner),
    sendBytes: inner.sendBytes.bind(inner),
    sendSnapshot: inner.sendSnapshot.bind(inner),
    setPeers: (peers) => {
      onPeers(peers);
      inner.setPeers(peers);
    },
  };
}

test("a custom transport's setPeers lists new members, but a learner's list omits other learners", async () => {
  const network = new MemoryNetwork();
  const told: Record<string, string> = {};
  const spied = (name: string): Transport => {
    const inner = network.transport();
    const note = (peers: readonly TransportPeer[]): unknown => (told[name] = peers.map((peer) => peer.name).join());
    return { ...basic(inner, note), request: inner.request!.bind(inner), setSelf: inner.setSelf!.bind(inner) };
  };
  const a = await open('a', spied('a'), { peers: { a: 'memory://a' } });
  const learners = await Promise.all(
    ['x', 'y'].map((name) => open(name, spied(name), { join: ['memory://a'], learner: true })),
  );
  await Promise.all(learners.map((peer) => peer.ready()));
  expect([roster(a), told['a']!.split(',').sort(), told['x'], told['y']]).toEqual(['a x? y?', ['x', 'y'], 'a', 'a']);
  await learners[0]!.members.promote('y');
  await until('x is told of the new voter', () => told['x']!.includes('y'));
});

test('a transport without request() allows removals but no joins; an address it rejects is reported', async () => {
  const network = new MemoryNetwork();
  const peers = { a: 'memory://a', b: 'memory://b' };
  const picky = (given: readonly TransportPeer[]): void => {
    if (given.some(({ address }) => !address.startsWith('memory:'))) throw new Error('another scheme');
  };
  const [a, b] = await Promise.all(['a', 'b'].map((name) => open(name, basic(network.transport(), picky), { peers })));
  const joining = open('c', basic(network.transport()), { join: ['memory://a'] });
  await expect(joining).rejects.toMatchObject({ argument: 'cluster.join' });
  await a!.members.add('c', 'tcp://c:1');
  await untilProblem(a!, /does not dial it.*another scheme/);
  await a!.members.remove('b');
  expect(await b!.closed).toMatchObject({ reason: 'removed' });
  await a!.put('k', 'v');
});
