import { expect, test, vi } from 'vitest';
import { allChanges } from './fixture.js';
import { Member, open, readAll, receive, transfer } from './snapshot-member.js';

const timers = vi.hoisted(() => ({ add: (fire: () => void): void => fire() }));
vi.mock('@coterie/system', async (original) => ({
  ...(await original<object>()),
  pause: () => new Promise<void>((resolve) => timers.add(resolve)),
}));

const { from, opened, content } = await transfer();
await from.live(20);
const later = await open(from);
const laterContent = await readAll(from, later);

/** Starts a member on which `length` calls that need a descriptor fail, from the call `first` on. */
async function short(first: number, length: number) {
  const member = await new Member(2).start();
  const calls = { count: 0 };
  timers.add = member.world.schedule.add;
  member.world.disk.saboteur = (operation) => {
    if (!['open', 'readFile', 'readdir', 'mkdir', 'syncDirectory'].includes(operation)) return undefined;
    const at = calls.count++ - first;
    return at >= 0 && at < length ? { kind: 'error', code: first % 2 === 0 ? 'EMFILE' : 'ENFILE' } : undefined;
  };
  return { member, calls };
}

/** Raft repeats a failed transfer. */
async function repeated<T>(act: () => Promise<T>): Promise<T> {
  return act().catch((error: unknown) => {
    expect(String(error)).toMatch(/E[MN]FILE|file descriptor/);
    return repeated(act);
  });
}

async function checkpoint(member: Member): Promise<void> {
  await member.live(12);
  do {
    expect(member.store.noSpace?.message ?? 'file descriptor').toContain('file descriptor');
    await member.run(member.store.checkpointNow());
  } while (member.store.noSpace !== undefined);
}

test.each([1, 7])(
  'a store loses nothing if %i disk call(s) in a row, starting anywhere, lack a file descriptor',
  async (length) => {
    for (let first = 0, count = 1; first < count; first++) {
      const { member, calls } = await short(first, length);
      await checkpoint(member);
      expect(await member.run(allChanges(member.store, 2, member.writer.revision))).toHaveLength(12);
      await member.run((await repeated(() => open(member))).source.close());
      await repeated(() => receive(member, opened, content));
      member.store.installSnapshot(opened.meta);
      member.writer.adopt(member.store);
      await checkpoint(member);
      const hash = await member.run(member.store.contentHash());
      expect(member.writer.failures, `call ${first}`).toEqual([]);
      expect(member.world.disk.paths.filter((path) => /store-1\/|export/.test(path))).toEqual([]);
      count = calls.count;
      member.world.disk.saboteur = undefined;
      await member.world.crash();
      await member.start();
      expect(await member.run(member.store.contentHash())).toEqual(hash);
    }
  },
);

test.each(['crash', 'close'])(
  'an installed snapshot survives a %s while EMFILE prevents writing the CURRENT file',
  async (end) => {
    const { member } = await short(0, 0);
    const { world, store } = member;
    await receive(member, opened, content);
    const waiting: (() => void)[] = [];
    timers.add = (fire) => void waiting.push(fire);
    world.disk.saboteur = (_, path) => (path.endsWith('CURRENT.tmp') ? { kind: 'error', code: 'EMFILE' } : undefined);
    store.installSnapshot(opened.meta);
    // The next start would prefer this one, although the log has no mark of it.
    await expect(receive(member, later, laterContent)).rejects.toThrow('pending');
    expect(store.noSpace?.message).toContain('file descriptor');
    for (const fire of waiting) world.schedule.add(fire);
    await (end === 'crash' ? world.crash() : member.run(store.close()));
    world.disk.saboteur = undefined;
    await member.start(undefined, opened.meta.index);
    expect(member.store.recovered().appliedIndex).toBe(opened.meta.index);
  },
);

test.each([true, false])(
  'a read outlasts 1,000 EMFILE errors only if the store gets maintenance ticks (ticks: %s)',
  async (serves) => {
    const { member } = await short(0, 0);
    await checkpoint(member);
    let failures = 1_000;
    member.world.disk.saboteur = (operation) =>
      operation === 'open' && failures-- > 0 ? { kind: 'error', code: 'EMFILE' } : undefined;
    if (serves)
      timers.add = (fire) =>
        member.world.schedule.add(() => {
          member.store.look!();
          fire();
        });
    const [read] = await member.run(Promise.allSettled([allChanges(member.store, 2, 3)]));
    expect(read.status).toBe(serves ? 'fulfilled' : 'rejected');
  },
);
