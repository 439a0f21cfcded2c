import { describe, expect, test } from 'vitest';
import { writeChecked } from '../src/checked-file.js';
import { World } from './world.js';

async function started(commands = 0): Promise<{ world: World; leader: string; followers: [string, string] }> {
  const world = await new World(1).startAll();
  for (let n = 0; n < commands; n++) await world.settle(world.member('a').propose(`${n}`));
  const leader = world.member('a').status().leader!;
  return { world, leader, followers: world.names.filter((name) => name !== leader) as [string, string] };
}

describe('bootstrap', () => {
  test('waits for every peer, and names the missing one', async () => {
    const world = new World(1);
    for (const name of ['a', 'b']) await world.start(name);
    const call = world.settle(world.member('a').propose('x'));
    await expect(call).rejects.toMatchObject({ code: 'ERR_NO_LEADER', outcome: 'not-applied' });
    await expect(call).rejects.toThrow('c at memory:c: nothing listens');
    await world.start('c');
    await world.check();
    expect(world.history).not.toContain('x');
  });

  test('does not count a peer with another list', async () => {
    const world = new World(1);
    for (const name of ['a', 'b']) await world.start(name);
    await world.start('c', { cluster: { id: 'test', peers: { a: 'memory:a', c: 'memory:c' } } });
    await world.run(1000);
    expect(world.identity('a')!.founders).toBeUndefined();
    expect(world.member('a').status().problems.join()).toContain('(a,c;');
  });

  test('does not proceed if the first member proposed it from two different directories', async () => {
    const world = new World(1);
    for (const name of world.names) await world.start(name);
    const disks = [];
    while (disks.length < 2) {
      while (!world.identity('a')!.founders) await world.run(0.1);
      disks.push(world.disks.get('a')!);
      world.wipe('a');
      await world.start('a');
    }
    for (const name of ['b', 'c']) {
      for (const each of world.names) world.crash(each);
      world.disks.set('a', disks.pop()!);
      for (const each of ['a', name]) await world.start(each);
      await world.run(500);
      expect(world.state(name)).toBe('starting');
    }
    await world.start('b');
    await world.run(500);
    expect(world.member('b').status().error?.message).toContain('different founders');
  });

  test('never happens with replace', async () => {
    const world = new World(1);
    for (const name of world.names) await world.start(name, { replace: true });
    await world.run(1000);
    expect(world.identity('a')!.founders).toBeUndefined();
  });
});

describe('a lost directory', () => {
  test('fails with the remedy, which works for each member in turn in an idle cluster', async () => {
    const { world } = await started(30);
    await world.startAll({ limits: {} });
    for (const name of world.names) {
      world.wipe(name);
      await world.start(name);
      await expect(world.settle(world.member(name).read())).rejects.toThrow(/replace: true.*#replace-a-lost-member/);
      await world.start(name, { replace: true, limits: {} });
      await world.ready();
    }
    await world.startAll();
    await world.check();
  });

  test('is not replaced while the only other copy of a command is down', async () => {
    const { world, leader, followers } = await started();
    const [behind, lost] = followers;
    world.crash(behind);
    await world.settle(world.member(leader).propose('precious'));
    world.crash(leader);
    world.wipe(lost);
    for (const name of followers) await world.start(name, { replace: true });
    await expect(world.settle(world.member(behind).propose('x'))).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
    await world.start(leader);
    await world.check();
  });

  test.each([false, true])('on two of three members leaves no quorum, with replace: %s', async (replace) => {
    const { world, leader, followers } = await started(3);
    for (const name of followers) world.wipe(name);
    for (const name of followers) await world.start(name, { replace });
    for (const name of world.names) world.load(name);
    await world.run(2000);
    expect(world.history).toHaveLength(3);
    for (const name of followers) expect(world.state(name)).toBe(replace ? 'starting' : 'failed');
    await world.start(leader);
    await world.run(100);
    expect(world.running.get(leader)!.list).toEqual(world.history);
  });

  test('stays replaced under a leader that has never reached the replacement', async () => {
    const { world, leader, followers } = await started(3);
    const [unaware, lost] = followers;
    await world.run(300);
    // The host vanishes without closing its connections, so only a member that sends to it notices.
    world.running.get(lost)!.transport.setPeers([]);
    world.wipe(lost);
    await world.start(lost, { replace: true });
    world.network.partition([world.identity(unaware)!.id], [world.identity(lost)!.id]);
    await world.ready();
    world.crash(lost);
    for (let tries = 0; tries < 20 && world.member(unaware).status().leader !== unaware; tries++) {
      await world.start(leader);
      await world.run(1000);
    }
    expect(world.member(unaware).status().leader).toBe(unaware);
    // The other two have a quorum only if the replacement is still a voter.
    world.crash(unaware);
    await world.start(lost);
    expect(await world.settle(world.member(lost).propose('x'))).toBe(3);
  });

  test('that is found again can take over from its replacement', async () => {
    const { world } = await started(3);
    const found = world.disks.get('c')!;
    world.wipe('c');
    await world.start('c', { replace: true });
    await world.check();
    world.crash('c');
    world.disks.set('c', found);
    await world.start('c');
    await world.check();
  });
});

describe('a directory', () => {
  const peers = { a: 'memory:a', b: 'memory:b', c: 'memory:c' };
  test.each([
    ['name', { name: 'b' }],
    ['cluster', { cluster: { id: 'other', peers } }],
    ['list of peers', { cluster: { id: 'test', peers: { a: peers.a } } }],
  ])('is refused under another %s', async (_what, options) => {
    const { world } = await started();
    await expect(world.start('a', options)).rejects.toMatchObject({ code: 'ERR_DATA_DIR_MISMATCH' });
  });

  test.each(['IDENTITY', 'snapshot', 'wal'])('is refused if its %s is damaged or missing', async (file) => {
    const { world } = await started(20);
    world.crash('a', 'kill');
    const disk = world.disks.get('a')!;
    const paths = disk.paths.filter((path) => path.includes(`data/${file}`));
    for (const path of paths) disk.flipBit(path, file === 'snapshot' ? disk.contentOf(path).length * 8 - 24 : 400);
    await expect(world.start('a')).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
    for (const path of paths) disk.files.unlink(path);
    await expect(world.start('a')).rejects.toThrow(/no IDENTITY|no log|newest snapshot/);
  });

  test('is refused in a later format', async () => {
    const { world } = await started();
    writeChecked(world.disks.get('a')!.files, 'data/snapshot', { format: 'state-machine/2' });
    await expect(world.start('a')).rejects.toThrow('has the format state-machine/2');
  });

  test('does not grow with the number of commands', async () => {
    const world = await new World(1, ['a']).startAll({ apply: () => 0 });
    for (let n = 0; n < 300; n++) await world.settle(world.member('a').propose('x'.repeat(1000)));
    expect(world.disks.get('a')!.usedBytes).toBeLessThan(50_000);
  });
});

describe('propose', () => {
  test('is unaffected by a caller or an apply that overwrites the bytes', async () => {
    const apply = (bytes: Buffer): number => seen.push(bytes.toString()) + bytes.fill(0).length;
    const seen: string[] = [];
    const world = await new World(1).startAll({ apply, limits: {} });
    world.isolate('c');
    await world.run(500);
    const command = Buffer.from('abc');
    const call = world.member('a').propose(command);
    command.fill(1);
    await world.settle(call);
    world.network.heal();
    await world.settle(world.member('c').read());
    expect(seen).toEqual(['abc', 'abc', 'abc']);
  });

  test('rejects with what apply threw, and all members go on, also after a restart', async () => {
    const apply = (bytes: Buffer): number => JSON.parse(bytes.toString()) as number;
    const world = await new World(1).startAll({ apply });
    const thrown = { outcome: 'applied', retryable: false, cause: { name: 'SyntaxError' } };
    await expect(world.settle(world.member('a').propose('{'))).rejects.toMatchObject(thrown);
    await world.startAll({ apply });
    for (const name of world.names) expect(await world.settle(world.member(name).propose('7'))).toBe(7);
  });

  test('leaves no unhandled rejection on other members if apply returns one', async () => {
    const world = await new World(1).startAll({ apply: () => Promise.reject(new Error('late')) as never });
    await expect(world.settle(world.member('a').propose(''))).rejects.toThrow('late');
  });

  test('has the outcome unknown once it is sent', async () => {
    const { world, leader, followers } = await started();
    world.isolate(leader);
    const calls = Promise.allSettled([leader, followers[0]].map((name) => world.member(name).propose(name)));
    const reason = { code: 'ERR_TIMEOUT', outcome: 'unknown', retryable: false };
    expect(await world.settle(calls)).toMatchObject([
      { reason },
      { reason: { ...reason, message: 'the leader changed' } },
    ]);
    const member = world.member(followers[0]);
    expect(
      await world.settle(Promise.allSettled([member.propose('x'), member.close(), member.propose('y')])),
    ).toMatchObject([
      { reason: { code: 'ERR_CLOSED', outcome: 'unknown' } },
      { status: 'fulfilled' },
      { reason: { code: 'ERR_CLOSED', outcome: 'not-applied' } },
    ]);
  });

  test.each([
    [10_000, 1],
    [8, 1 << 20],
  ])('accepts %i pending commands of %i bytes, and no more', async (count, bytes) => {
    const world = await new World(1, ['a']).startAll({ apply: () => 0 });
    const member = world.member('a');
    const calls = Array.from({ length: count }, () => member.propose(Buffer.alloc(bytes)));
    await expect(member.propose('x')).rejects.toMatchObject({ code: 'ERR_OVERLOADED', outcome: 'not-applied' });
    await expect(member.propose(Buffer.alloc(2 ** 20 + 1))).rejects.toMatchObject({ code: 'ERR_TOO_LARGE' });
    await expect(member.propose([1] as never)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
    await world.settle(Promise.all(calls));
    // Neither the applied nor the refused commands still count.
    const again = calls.map(() => member.propose(Buffer.alloc(bytes)));
    expect(await world.settle(Promise.all(again))).toEqual(calls.map(() => 0));
  });
});

test.each([
  ['is too large', { limits: { snapshotEntries: 1, snapshotBytes: 10 } }, 'ERR_TOO_LARGE'],
  ['is an array', { snapshot: () => [{}] as never }, 'ERR_INVALID_ARGUMENT'],
  ['throws', { snapshot: () => JSON.stringify(1n) }, 'ERR_INVALID_ARGUMENT'],
])('a member whose snapshot %s stops, and runs again once that is fixed', async (_what, options, code) => {
  const world = new World(1, ['a']);
  await world.start('a', { limits: { snapshotEntries: 1 }, ...options });
  await expect(world.settle(world.member('a').read())).rejects.toMatchObject({ code });
  expect(world.state('a')).toBe('failed');
  await world.start('a');
  await world.check();
});

test('a restore that throws is named as the cause, and not taken for a damaged disk', async () => {
  const world = new World(1, ['a']);
  await world.start('a', { limits: { snapshotEntries: 1 } });
  for (const command of 'xyz') await world.settle(world.member('a').propose(command));
  await world.settle(world.member('a').close());
  const opening = world.start('a', { restore: () => void JSON.parse('{') });
  await expect(opening).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'restore' });
});

test.each(['ERR_TOO_LARGE', 'ERR_STORAGE'])('a member that cannot accept a snapshot stops with %s', async (code) => {
  const { world } = await started(30);
  world.wipe('c');
  const disk = world.disks.get('c')!;
  disk.saboteur = (_operation, path) => (path.endsWith('received.tmp') ? { kind: 'error', code: 'EIO' } : undefined);
  await world.start('c', { replace: true, limits: code === 'ERR_TOO_LARGE' ? { snapshotBytes: 10 } : {} });
  await world.until(() => world.state('c') === 'failed');
  await expect(world.member('c').read()).rejects.toMatchObject({ code });
  disk.saboteur = undefined;
  await world.start('c');
  await world.check();
});
