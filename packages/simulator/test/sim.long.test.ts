import { describe, expect, it } from 'vitest';
import { runSeed } from '../src/index.js';

// Seeds that found something once: a question that hid an answer during founding (26), a transfer to a dead member that
// never ended (700130).
const keptSeeds = [26, 700_130];

/** CI names one by its commit, so that a run can be repeated. */
const anySeed = (): number => Number(process.env['SIM_SEED'] ?? 1 + Math.floor(Math.random() * 1e9));

// The limit only catches hangs. A case takes up to a minute of a busy machine, depending on the seed that it draws.
describe('the whole stack in virtual time', { timeout: 300_000 }, () => {
  it('survives faults, converges and loses no write', async () => {
    const first = anySeed();
    for (let seed = first; seed < first + 4; seed++) {
      const report = await runSeed(seed, { simulatedMs: 20_000, config: true });
      expect(report.problems, `replay: npm run sim -- --seed ${seed} --seconds 20`).toEqual([]);
      expect(report.entries).toBeGreaterThan(0);
    }
  });

  it.each(keptSeeds)('still passes seed %i, which failed once', async (seed) => {
    expect((await runSeed(seed, { leaseClients: 0, remotes: 0 })).problems).toEqual([]);
  });

  // One of three members with a new disk, one that rebuilds: nobody leads until the third one gives it a state (201,
  // 227). A scrub that still read a file when its store was closed (100).
  it.each([100, 201, 227])('still passes seed %i of damaged disks', async (seed) => {
    const families = ['damage', 'errors', 'crashes'] as const;
    const simulatedMs = seed === 100 ? 30_000 : 60_000;
    const world = { families, members: 3, lateMembers: 0, simulatedMs, paceMs: 200, leaseClients: 0, remotes: 0 };
    expect((await runSeed(seed, world)).problems).toEqual([]);
  });

  it('accepts that watches fail on a member that resumes a rebuild after a restart', async () => {
    const { problems, counts } = await runSeed(507_125_344, { config: true, simulatedMs: 226_172 });
    expect(problems).toEqual([]);
    expect(counts['rebuild ended']).toBeGreaterThan(0);
  });

  it('never sends a damaged log entry, and still catches up the members that lack it', async () => {
    const families = ['damage', 'network', 'crashes'] as const;
    const options = { logMemoryBytes: 0, trailingEntries: 50 };
    const world = { families, options, members: 3, lateMembers: 0, paceMs: 100, leaseClients: 0, remotes: 0 };
    let damaged = 0;
    for (const seed of [6, 8]) {
      const { problems, counts } = await runSeed(seed, { ...world, simulatedMs: 30_000 });
      expect(problems).toEqual([]);
      damaged += counts['damaged entry read back'] ?? 0;
    }
    expect(damaged).toBeGreaterThan(0);
  });

  // In these a deliberate bug is to show, so that nothing else may. In 23 a leader still holds the feature level.
  it.each([anySeed(), 23])('finds no violation in the fault drills of seed %i', async (seed) => {
    const options = { electionTimeoutMs: 300, heartbeatMs: 30 };
    const drills = [
      'deposed',
      'handover',
      'stall',
      'changes',
      'lag',
      'overtaken',
      'backlog',
      'parting',
      'standstill',
      'setBack',
    ] as const;
    const world = { simulatedMs: 10_000, paceMs: 50, families: [], drills, drillEveryMs: 200, options } as const;
    expect((await runSeed(seed, world)).problems, `seed ${seed}`).toEqual([]);
  });

  // Members sent their open commands again faster than a leader with one command an entry and one message on its way
  // could bring them to a quorum, so that its queue held more copies from round to round.
  it('commits new commands while old ones are sent again', async () => {
    const options = { electionTimeoutMs: 300, heartbeatMs: 30, leaseReads: true };
    const drills = { drills: ['deposed', 'handover', 'standstill'], drillEveryMs: 300, families: ['network'] } as const;
    const clients = { clients: 2, leaseClients: 4, remotes: 0, members: 3, lateMembers: 0, paceMs: 20 };
    const world = { simulatedMs: 15_000, ...clients, ...drills, options };
    expect((await runSeed(907_079_995, world)).problems).toEqual([]);
  });

  // Frames of a thousand commands were lost, and of those behind them each that was refused made the leader forget what
  // it had taken since: it took the same ones six times over, an entry each.
  it('takes what is sent again for a gap once', async () => {
    expect((await runSeed(428_040_005, { meanMs: 240_000, remotes: 0 })).problems).toEqual([]);
  });

  it('upholds the guarantees of locks, elections, barriers and jobs', async () => {
    const seed = anySeed();
    const report = await runSeed(seed, { simulatedMs: 20_000, recipes: true, config: true });
    expect(report.problems, `replay: npm run sim -- --seed ${seed} --seconds 20 --recipes`).toEqual([]);
    expect((await runSeed(seed, { simulatedMs: 20_000, recipes: true, config: true })).eventHash).toBe(
      report.eventHash,
    );
  });

  it('checks a job queue, and counts no event of an unused recipe', async () => {
    const world = { simulatedMs: 10_000, members: 3, lateMembers: 0, heldMs: 0, paceMs: 500, families: [] };
    const report = await runSeed(1, { ...world, recipeClients: 8, recipesUsed: ['job queue'] });
    expect(report.problems).toEqual([]);
    for (const event of ['delayed to waiting', 'running to failed', 'deduplicated', 'effects committed'])
      expect(report.counts[`job ${event}`], event).toBeGreaterThan(0);
    for (const event of ['lock acquired', 'holder observed']) expect(report.counts).not.toHaveProperty([event]);
  });

  it('checks the results, progress, hooks and limiter of a job queue', async () => {
    const world = { simulatedMs: 10_000, members: 3, lateMembers: 0, heldMs: 0, paceMs: 500, families: [] };
    const report = await runSeed(1, { ...world, recipeClients: 8, recipesUsed: ['job results'] });
    expect(report.problems).toEqual([]);
    for (const event of ['result returned', 'job progress read', 'job hook called', 'job started with a permit'])
      expect(report.counts[event], event).toBeGreaterThan(0);
  });

  it('checks the drains of a job queue', async () => {
    const world = { simulatedMs: 10_000, members: 3, lateMembers: 0, heldMs: 0, paceMs: 500, families: [] };
    const report = await runSeed(1, { ...world, recipeClients: 8, recipesUsed: ['job drains'] });
    expect(report.problems).toEqual([]);
    for (const event of ['jobs drained', 'delayed jobs drained', 'job added during a drain'])
      expect(report.counts[event], event).toBeGreaterThan(0);
  });

  it('checks live configuration on members and remote clients, and replays it exactly', async () => {
    const world = { simulatedMs: 10_000, config: true, members: 3, lateMembers: 0, remotes: 2, families: [] };
    const report = await runSeed(1, world);
    expect(report.problems).toEqual([]);
    for (const event of ['published', 'client on a member', 'client on a remote client', 'client converged'])
      expect(report.counts[`config ${event}`], event).toBeGreaterThan(0);
    expect(await runSeed(1, world)).toEqual(report);
  });

  it('upholds the guarantees of remote clients, and replays exactly', async () => {
    const seed = anySeed();
    const world = { simulatedMs: 10_000, paceMs: 60, remotes: 4 };
    const report = await runSeed(seed, world);
    expect(report.problems, `seed ${seed}`).toEqual([]);
    expect((await runSeed(seed, world)).eventHash, `seed ${seed}`).toBe(report.eventHash);
  });

  it('replays a seed deterministically', async () => {
    const once = await runSeed(7, { simulatedMs: 10_000 });
    expect(once.acked).toBeGreaterThan(0);
    expect(await runSeed(7, { simulatedMs: 10_000 })).toEqual(once);
    expect((await runSeed(8, { simulatedMs: 10_000 })).eventHash).not.toBe(once.eventHash);
  });
});
