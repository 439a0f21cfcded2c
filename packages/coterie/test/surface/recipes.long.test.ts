import { expect, test } from 'vitest';
import { createElections, createLocks } from '../../src/index.js';
import { CutNetwork } from './cut-network.js';

test('a mutex gives mutual exclusion across the peers of a cluster', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const { peers } = network;
  const work = peers.flatMap((peer) =>
    Array.from({ length: 10 }, () =>
      createLocks(peer)
        .mutex('total')
        .run(async ({ kv }) => {
          const total = Number((await kv.get('total'))?.value ?? 0);
          await kv.put('total', String(total + 1));
        }),
    ),
  );
  await Promise.all(work);
  expect((await peers[0]!.get('total'))?.value).toBe('30');
  const { entries } = await peers[0]!.range({ prefix: '~recipes/' });
  expect(entries).toEqual([]);
});

test("when the elected peer closes, the next one takes over only after the leader's work has ended", async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const { peers } = network;
  const events: string[] = [];
  const enough = new AbortController();
  const work = peers.map((peer) =>
    createElections(peer)
      .election('work')
      .runWhileLeader(
        async (lead) => {
          events.push(`${peer.name} begins`);
          await new Promise<void>((stop) => {
            lead.signal.addEventListener('abort', () => stop());
          });
          await lead.kv.put('last', peer.name);
          events.push(`${peer.name} ends`);
        },
        { signal: enough.signal },
      ),
  );
  const happened = async (count: number) => {
    while (events.length < count) await new Promise((resolve) => setTimeout(resolve, 5));
  };
  await happened(1);
  const first = events[0]![0];
  await peers.find(({ name }) => name === first)!.close();
  await happened(3);
  const second = events[2]![0];
  enough.abort();
  await Promise.all(work);
  expect(second).not.toBe(first);
  expect(events).toEqual([`${first} begins`, `${first} ends`, `${second} begins`, `${second} ends`]);
});
