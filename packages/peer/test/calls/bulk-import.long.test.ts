import { freePorts } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { openPeer, type Peer } from '../../src/index.js';

const names = ['a', 'b', 'c'];
let peers: readonly Peer[];
beforeAll(async () => {
  const ports = await freePorts(names.length);
  const list = Object.fromEntries(names.map((name, i) => [name, `ws://127.0.0.1:${ports[i]}`]));
  peers = await Promise.all(
    names.map((name, i) =>
      openPeer({ name, dataDir: ':memory:', listen: { port: ports[i]! }, cluster: { id: 'bulk', peers: list } }),
    ),
  );
  await Promise.all(peers.map((peer) => peer.ready()));
});
afterAll(() => Promise.all(peers.map((peer) => peer.close())));

// Each peer writes three times the limit of pending operations of a session.
it.each([true, false])(
  'a burst of 12,000 puts per writer succeeds without a refusal (written on the leader: %s)',
  async (led) => {
    const from = peers.filter((peer) => (peer.status().leader === peer.name) === led);
    const value = 'v'.repeat(1000);
    await Promise.all(
      from.flatMap((peer) => Array.from({ length: 12_000 }, (_, at) => peer.put(`${led}/${peer.name}/${at}`, value))),
    );
    const { count } = await from[0]!.range({ prefix: `${led}/` }, { countOnly: true });
    expect(count).toBe(12_000 * from.length);
  },
  60_000,
);
