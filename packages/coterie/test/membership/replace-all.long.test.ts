import { createLocks } from 'coterie';
import { afterEach, expect, test } from 'vitest';
import { endProcesses } from '../../../peer/test/e2e/processes/peer-process.js';
import { ChangingCluster } from './changing-cluster.js';
import { SteadyWriter } from './steady-writer.js';

afterEach(async () => expect(await endProcesses()).toEqual([]));

const putsPerSecond = 300;
/** Acknowledged between two changes. */
const putsBetween = 100;
const first = ['a', 'b', 'c', 'd', 'e'];
const second = ['v', 'w', 'x', 'y', 'z'];

test(
  'a cluster grows to five, is replaced and shrinks to one, under a client that knew one address and holds a lock',
  { timeout: 300_000 },
  async () => {
    await using cluster = await ChangingCluster.of([...first, ...second]);
    await cluster.startToGrow('a', ['b', 'c']);
    await using client = await cluster.connect('a');
    const lock = await createLocks(client).mutex('throughout').acquire();
    using writer = new SteadyWriter(client, putsPerSecond);
    const watched = (async () => {
      const keys: string[] = [];
      for await (const { events } of client.watch({ all: true })) {
        if (events[0]!.entry.key === 'end') break;
        keys.push(...events.map(({ entry }) => entry.key).filter((key) => key.startsWith('steady/')));
      }
      return keys;
    })();
    let members = ['a'];
    const settle = async (expected: string[]): Promise<void> => {
      members = expected;
      await cluster.expectVoters(members);
      await writer.progress(putsBetween);
      await lock.kv.put('fenced', members.join());
    };

    await settle(members);
    for (const pair of [first.slice(1, 3), first.slice(3)]) {
      await cluster.start(pair, { join: members.slice(-1) });
      await settle([...members, ...pair]);
    }
    for (const [at, old] of first.entries()) {
      const next = second[at]!;
      // Every other member is the leader when it goes, and one of them crashes instead.
      if (at % 2 === 0) await client.transferLeadership({ to: old });
      await cluster.start([next], { join: members.slice(-1) });
      if (old === 'c') {
        await cluster.kill(old);
        await client.members.remove(old, { timeoutMs: 30_000 });
      } else await cluster.remove(client, old);
      await settle([...members.slice(1), next]);
    }
    while (members.length > 1) {
      await cluster.remove(client, members[0]!);
      await settle(members.slice(1));
    }

    const puts = await writer.verify();
    expect((await client.status()).name).toBe('z');
    expect([lock.held, lock.signal.aborted]).toEqual([true, false]);
    await using rival = await cluster.connect('z');
    expect(await createLocks(rival).mutex('throughout').tryAcquire()).toBeUndefined();
    await client.put('end', '');
    const keys = await watched;
    expect([keys.length, new Set(keys).size]).toEqual([puts, puts]);
  },
);
