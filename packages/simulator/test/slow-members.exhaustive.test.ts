// With `lagBytes`, writes wait for a slow member, but not for one that fails.
import { expect, it } from 'vitest';
import { CapacitiesWorld } from '../src/capacities/capacities-world.js';
import type { Capacity } from '../src/capacities/draw-capacities.js';
import { runCapacities } from '../src/capacities/run-capacities.js';
import { runUntil } from '../src/run-until.js';

const healthy = { linkRate: 2_500, roundTripMs: 10, diskRate: 100_000, syncMs: 1 };
const value = 'v'.repeat(50_000);

type Cluster = Awaited<ReturnType<typeof start>>;

async function start(world: CapacitiesWorld) {
  const stores = await Promise.all([0, 1, 2].map((at) => world.start(at)));
  const first = world.members.findIndex(({ status }) => status.role === 'leader');
  const memberAt = (at: number) => ({
    kv: stores[at]!,
    engine: world.members[at]!,
    node: world.members[at]!.replica!.node,
    change: (to: Partial<Capacity>) => Object.assign(world.machines[at]!.capacity, to),
    /** Resolves with the longest pause between two results. */
    async burst(length: number) {
      const times = [world.time.now];
      const put = (n: number) => stores[at]!.put(`k${n}`, value).then(() => times.push(world.time.now));
      await Promise.all(Array.from({ length }, (_, n) => put(n)));
      return Math.max(...times.slice(1).map((ms, n) => ms - times[n]!));
    },
  });
  return { world, leader: memberAt(first), second: memberAt((first + 1) % 3), third: memberAt((first + 2) % 3) };
}

async function simulate(test: (cluster: Cluster) => Promise<void>): Promise<void> {
  const members = [{ ...healthy }, { ...healthy }, { ...healthy }];
  const noLoad = { clients: [], writers: [], valueBytes: 0, values: 0, join: false, backup: false };
  const world = new CapacitiesWorld(1, { members, memoryBytes: 2 ** 29, lagBytes: 256 * 1024, ...noLoad });
  let done = false;
  const result = start(world).then(test);
  void Promise.allSettled([result]).then(() => (done = true));
  expect(await runUntil(world, () => done, 120_000)).toBe(true);
  await result;
}

const failures = [
  ['goes silent', { linkRate: 1e-6 }, 700],
  ['has a disk that hangs', { syncMs: 1e9 }, 4_200],
  ['has a link of 0.4 Mbit/s', { linkRate: 50 }, 3_000],
  ['has a link of 1.2 Mbit/s', { linkRate: 150 }, 3_000],
] as const;

for (const afterMs of [0, 2_000]) {
  it.each(failures)(`leaves a member behind that %s after ${afterMs} ms of a burst`, (_, change, pauseMsMax) =>
    simulate(async ({ world, leader, second, third }) => {
      await second.kv.put('small', 'v');
      const startMs = world.time.now;
      world.time.schedule(afterMs, () => third.change(change));
      const burst = leader.burst(160);
      await world.sleep(afterMs + 1_000);
      await second.kv.put('small', 'v', { timeoutMs: 1_500 });
      expect(await burst).toBeLessThan(pauseMsMax);
      expect(world.time.now - startMs).toBeLessThan(11_000);
    }),
  );
}

it('waits for a slow member again once it has caught up, and reports it once', () =>
  simulate(async ({ world, leader, third }) => {
    third.change({ linkRate: 50 });
    await leader.burst(60);
    third.change({ linkRate: 625 });
    await third.kv.get('k');
    await leader.burst(200);
    const endMs = world.time.now;
    await third.kv.get('k');
    expect(world.time.now - endMs).toBeLessThan(2_500);
    expect(world.counts.of('slow member reported')).toBe(1);
  }));

it('leaves a member behind that has slowed the majority for a minute', () =>
  simulate(async ({ world, leader, third }) => {
    third.change({ linkRate: 450 });
    await Promise.all([leader.burst(750), world.sleep(55_000).then(() => third.kv.get('k', { timeoutMs: 3_000 }))]);
    await expect(third.kv.get('k', { timeoutMs: 3_000 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  }));

it.each(['put', 'get', 'nothing'])('waits for a slow learner only if it is in use: %s', (call) =>
  simulate(async ({ world, leader, third }) => {
    await leader.engine.changeMembers({ kind: 'demote', name: third.engine.status.name }, {});
    third.change({ linkRate: 625 });
    await world.sleep(20_000);
    if (call !== 'nothing') await (call === 'put' ? third.kv.put('k', 'v') : third.kv.get('k'));
    const startMs = world.time.now;
    await leader.burst(120);
    expect(world.time.now - startMs > 6_500).toBe(call !== 'nothing');
  }),
);

it('transfers leadership to a member whose last entries are in transit', () =>
  simulate(async ({ world, leader, third }) => {
    third.change({ linkRate: 625 });
    const burst = leader.burst(100);
    await world.sleep(4_000);
    leader.node.transferLeadership(third.node.status().id);
    while (leader.node.status().transferee !== 0 || leader.node.leader === 0) await world.sleep(5);
    expect(third.node.isLeader).toBe(true);
    await burst;
  }));

it('resends bulk writes that were lost, after one timeout', () =>
  simulate(async ({ world, leader, second }) => {
    await second.burst(1);
    const receive = leader.node.receiveForwarded.bind(leader.node);
    leader.node.receiveForwarded = () => void (leader.node.receiveForwarded = receive);
    expect(await second.burst(2)).toBeLessThan(1_600);
    expect(world.traffic.again).toBeGreaterThan(2 * value.length);
  }));

it('resends bulk writes whose resends were lost too', () =>
  simulate(async ({ world, leader, second }) => {
    await second.burst(1);
    const [receive, healMs] = [leader.node.receiveForwarded.bind(leader.node), world.time.now + 2_000];
    leader.node.receiveForwarded = (bytes) => {
      if (bytes.length < value.length || world.time.now > healMs) receive(bytes);
    };
    expect(await second.burst(2)).toBeLessThan(5_000);
  }));

it('does not resend bulk writes on a link that stays slow', () =>
  simulate(async ({ world, leader, second }) => {
    await second.burst(1);
    const receive = leader.node.receiveForwarded.bind(leader.node);
    leader.node.receiveForwarded = (bytes) => world.time.schedule(3_500, () => receive(bytes));
    expect(await second.burst(2)).toBeGreaterThan(3_500);
    expect(world.traffic.again).toBeLessThan(value.length);
  }));

// Seed 270101163. The followers seem too slow at first, because a backup shares the leader's link.
it('keeps within the window of the quorum if it has left all members behind', async () => {
  const thin = { linkRate: 1_360, roundTripMs: 2, diskRate: 15_900, syncMs: 2 };
  const { problems } = await runCapacities(270_101_163, {
    ...{ kind: 'burst with lagBytes', members: [thin, thin, thin], clients: [thin, thin, thin] },
    ...{
      writers: [0, 1, 2, 3, 4, 5],
      valueBytes: 250_000,
      values: 12,
      memoryBytes: 2 ** 26,
      join: false,
      backup: true,
    },
  });
  expect(problems).toEqual([]);
});
