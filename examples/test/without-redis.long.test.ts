import { expect, test, vi } from 'vitest';
import { patience, startHosts, type Host } from './without-redis/host.js';
import { User } from './without-redis/user.js';

const eventually = (check: () => unknown): Promise<unknown> => vi.waitFor(check, patience);
const missing = (wanted: readonly string[], found: readonly string[]): string[] =>
  wanted.filter((each) => !found.includes(each));

/** Waits until each user has had more orders accepted and more messages acknowledged. */
async function expectProgress(users: readonly User[]): Promise<void> {
  const done = (user: User): number[] => [user.acceptedOrders.length, user.acknowledged.length];
  const before = users.map(done);
  await eventually(() => {
    for (const [i, user] of users.entries())
      for (const [kind, count] of done(user).entries()) expect(count, user.name).toBeGreaterThan(before[i]![kind]! + 2);
  });
}

/** All users share an address, whose limit is ten logins. */
async function logIn(hosts: readonly Host[]): Promise<User[]> {
  const stranger = new User('stranger', hosts[0]!);
  expect((await stranger.call('GET', '/me')).status).toBe(401);
  await expect(stranger.joinChat()).rejects.toThrow('log in first');
  const users = Array.from({ length: 12 }, (_, i) => new User(`user-${i}`, hosts[i % hosts.length]!));
  const statuses: number[] = [];
  for (const user of users) statuses.push((await user.call('POST', `/login/${user.name}`)).status);
  expect(statuses).toEqual([...Array<number>(10).fill(200), 429, 429]);
  return users.slice(0, 2 * hosts.length);
}

/** Every call after the first finds an old price in the caches, and has to invalidate it. */
async function expectPriceChange(users: readonly User[], price: number): Promise<void> {
  expect((await users[0]!.call('PUT', '/prices/tea', { price })).status).toBe(200);
  await eventually(async () => {
    for (const user of users) expect((await user.call('GET', '/prices/tea')).body).toEqual({ price });
  });
}

async function expectChat(users: readonly User[], stayed: readonly User[]): Promise<void> {
  const acknowledged = users.flatMap((user) => user.acknowledged);
  for (const { name, received, recovered } of stayed) {
    // Each worker was replaced, so each client has reconnected at least once.
    expect(recovered, name).toEqual([false, true, ...recovered.slice(2).fill(true)]);
    await eventually(() => expect(missing(acknowledged, received), name).toEqual([]));
    expect(received, name).toEqual([...new Set(received)]);
  }
}

async function expectJobsAndTicks(users: readonly User[], startedMs: number): Promise<void> {
  const endedMs = Date.now();
  const keys = async (user: User, route: string): Promise<Record<string, unknown>> => {
    const { status, body } = await user.call('GET', route);
    expect(status).toBe(200);
    return body;
  };
  await eventually(async () => {
    let receipts = 0;
    for (const user of users) {
      const paid = Object.keys(await keys(user, '/receipts'));
      expect(missing(user.acceptedOrders, paid), user.name).toEqual([]);
      receipts += paid.length;
    }
    const reports = await keys(users[0]!, '/reports');
    const due: string[] = [];
    for (let ms = Math.ceil(startedMs / 1_000) * 1_000; ms <= endedMs; ms += 1_000)
      due.push(new Date(ms).toISOString());
    expect(missing(due, Object.keys(reports))).toEqual([]);
    // The latest report counts the completions, so no job has completed twice.
    expect(Number(Object.values(reports)[0])).toBe(receipts);
  });
}

test.skipIf(process.platform === 'win32')(
  "a shop on three hosts loses nothing when the leader's host is killed and the others are reloaded",
  { timeout: 400_000 },
  async () => {
    const hosts = await startHosts();
    const startedMs = Date.now();
    const users = await logIn(hosts);
    await expectPriceChange(users, 10);
    await expectPriceChange(users, 11);
    for (const user of users) expect(await user.joinChat()).toBe(user.name);
    for (const user of users) user.browse();
    await expectProgress(users);

    const { leader } = (await users[0]!.call('GET', '/health')).body;
    const killed = hosts.find(({ name }) => name === leader)!;
    const survivors = hosts.filter((host) => host !== killed);
    const stayed = users.filter(({ host }) => host !== killed);
    const moved = users.filter(({ host }) => host === killed);
    for (const [i, user] of moved.entries()) user.host = survivors[i]!;
    await killed.kill();
    // A killed server saves nothing for recovery, so its clients start a new chat session with their old login.
    for (const user of moved) await eventually(async () => expect(await user.joinChat()).toBe(user.name));
    await expectProgress(users);

    for (const host of survivors) {
      await host.reload();
      await expectProgress(users);
    }
    await Promise.all(users.map((user) => user.rest()));

    for (const user of users) {
      expect((await user.call('GET', '/me')).body).toEqual({ user: user.name });
      // Only a request that was in flight on the killed host may fail.
      const failed = user.statuses.filter((status) => status !== 202);
      expect(moved.includes(user) && failed[0] === 0 ? failed.slice(1) : failed, user.name).toEqual([]);
    }
    await expectChat(users, stayed);
    await expectJobsAndTicks(users, startedMs);
    await expectPriceChange(users, 12);
    expect((await new User('late', survivors[0]!).call('POST', '/login/late')).status).toBe(429);
    for (const { output } of hosts) expect(output).not.toContain('crashed');
  },
);
