import { createElections, createSingletons } from 'coterie';
import { atOnce, cycling, fill, growthCase, inTurn, type GrowthCase } from './growth-case.js';
import { queueCases } from './lock-cases.js';

const methods = { echo: (n: number): number => n };

export const leadershipCases: readonly GrowthCase[] = [
  ...queueCases('election', 'campaign', async (kv, name) => {
    const lead = await createElections(kv).election(name).campaign();
    await lead.resign();
  }),
  growthCase('singleton-names', 'remote call', 20, async ({ peer, clients, size, own }) => {
    await fill(size, (n) => own(createSingletons(peer).singleton(`name-${n}`, methods)).call('echo', n));
    const remote = createSingletons((await clients(1))[0]!);
    return cycling(size, (n) => remote.singleton<typeof methods>(`name-${n}`).call('echo', n));
  }),
  growthCase('singleton-backlog', 'remote call, all in one tick', 90, async ({ peer, clients, size, own }) => {
    await own(createSingletons(peer).singleton('one', methods)).call('echo', 0);
    const remote = createSingletons((await clients(1))[0]!).singleton<typeof methods>('one');
    return () => atOnce(size, (n) => remote.call('echo', n));
  }),
  growthCase('singleton-processes', 'remote call', 3, async ({ peer, clients, size, own }) => {
    await own(createSingletons(peer).singleton('one', methods)).call('echo', 0);
    const all = (await clients(size)).map((client) => own(createSingletons(client).singleton('one', methods)));
    return () => inTurn(60, (n) => all[n % size]!.call('echo', n));
  }),
];
