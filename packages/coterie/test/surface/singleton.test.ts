import { expect, test } from 'vitest';
import { createSingletons, type Peer } from '../../src/index.js';
import { CutNetwork } from './cut-network.js';

test('a singleton runs on one peer at a time, is callable from all, and fails over in a partition', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const running = new Set<string>();
  const began: string[] = [];
  let stuck!: () => void;
  const isStuck = new Promise<void>((resolve) => (stuck = resolve));

  const serve = (peer: Peer, ttlMs: number) =>
    createSingletons(peer, { ttlMs }).singleton('seats', (lead) => {
      running.add(peer.name);
      began.push(peer.name);
      lead.signal.addEventListener('abort', () => running.delete(peer.name));
      return {
        where: () => ({ by: peer.name, alone: running.size === 1 }),
        hang: () => {
          stuck();
          return new Promise<void>((resolve) => lead.signal.addEventListener('abort', () => resolve()));
        },
      };
    });
  // Only the first host's session is to expire. The others must outlast the election that the cut causes.
  const host = await network.leader();
  const hosted = serve(host, 3_000);
  await hosted.call('where');
  const others = network.peers.filter((peer) => peer !== host).map((peer) => serve(peer, 30_000));
  const services = [hosted, ...others];
  const ask = () => Promise.all(services.map((service) => service.call('where', undefined, { timeoutMs: 20_000 })));

  const first = host.name;
  expect(await ask()).toEqual(services.map(() => ({ by: first, alone: true })));
  expect(began).toEqual([first]);

  const hanging = others[0]!.call('hang').then(
    () => 'answered',
    (error: unknown) => error,
  );
  await isStuck;
  network.cutOff(host);
  expect(await hanging).toMatchObject({ code: 'ERR_LEADER_LOST', outcome: 'unknown', retryable: false });
  const second = await others[0]!.call('where');
  expect(second.by).not.toBe(first);
  expect(second.alone).toBe(true);

  network.heal();
  expect(await ask()).toEqual(services.map(() => second));
  expect(began).toEqual([first, second.by]);
  await Promise.all(services.map((service) => service.close()));
  expect(running.size).toBe(0);
});
