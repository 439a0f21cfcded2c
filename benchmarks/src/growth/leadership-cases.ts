import { createElections, createSingletons } from 'coterie';
import { atOnce, cycling, fill, inTurn, type GrowthCase } from './growth-case.js';
import { queueCases } from './lock-cases.js';

const methods = { echo: (n: number): number => n };

export const leadershipCases: readonly GrowthCase[] = [
  ...queueCases('election', 'campaign', async (kv, name) => {
    const lead = await createElections(kv).election(name).campaign();
    await lead.resign();
  }),
  {
    ...{ name: 'singleton-names', operation: 'remote call', size: 20 },
    async prepare({ peer, clients, size, own }) {
      await fill(size, (n) => own(createSingletons(peer).singleton(`name-${n}`, methods)).call('echo', n));
      const remote = createSingletons((await clients(1))[0]!);
      return cycling(size, (n) => remote.singleton<typeof methods>(`name-${n}`).call('echo', n));
    },
  },
  {
    ...{ name: 'singleton-backlog', operation: 'remote call, all in one tick', size: 90 },
    async prepare({ peer, clients, size, own }) {
      await own(createSingletons(peer).singleton('one', methods)).call('echo', 0);
      const remote = createSingletons((await clients(1))[0]!).singleton<typeof methods>('one');
      return () => atOnce(size, (n) => remote.call('echo', n));
    },
  },
  {
    ...{ name: 'singleton-processes', operation: 'remote call', size: 3 },
    async prepare({ peer, clients, size, own }) {
      await own(createSingletons(peer).singleton('one', methods)).call('echo', 0);
      const all = (await clients(size)).map((client) => own(createSingletons(client).singleton('one', methods)));
      return () => inTurn(60, (n) => all[n % size]!.call('echo', n));
    },
  },
];
