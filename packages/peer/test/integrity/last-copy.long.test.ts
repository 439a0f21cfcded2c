import { CoterieError } from '@coterie/errors';
import { afterEach, describe, expect, test } from 'vitest';
import { codeOf, type Machine, SmallCluster, until } from './small-cluster.js';

const names = ['a', 'b', 'c'];
const marker = 'data/REBUILD';
let cluster: SmallCluster;

afterEach(() => cluster.close());

/** Each fault strikes a closed member, and returns a function that takes it back. */
const faults: Record<string, (machine: Machine) => () => void> = {
  'a flipped bit in a record': (machine) => {
    const flip = () => expect(machine.ordered.flipBit(machine.kv, 'kkey-3', 333)).toBe(true);
    flip();
    return flip;
  },
  'a flipped bit in the checkpoint': (machine) => {
    const flip = () => expect(machine.ordered.flipBit(machine.kv, 'mcheckpoint', 100)).toBe(true);
    flip();
    return flip;
  },
  'read errors': ({ disk }) => {
    disk.saboteur = (operation, path) =>
      operation === 'readFile' && path === 'data/store/CURRENT' ? { kind: 'error', code: 'EIO' } : undefined;
    return () => (disk.saboteur = undefined);
  },
};

async function fillAndClose() {
  cluster = new SmallCluster(names);
  await cluster.openAll();
  await cluster.fill(cluster.leader, 40);
  for (const name of names) await serves(name, 'key-39', 'v39');
  await cluster.close();
}

function serves(name: string, key: string, value: string) {
  return until(`${name} serves ${key}`, async () => (await cluster.get(name, key).catch(() => undefined)) === value);
}

async function openUntilItAsks(name: string) {
  await cluster.open(name);
  await until(`${name} asks for a copy`, async () => {
    await codeOf(cluster.get(name, 'key-3'));
    return (cluster.engine(name).status.rebuild?.attempts ?? 0) > 0;
  });
}

describe.each(Object.entries(faults))('with %s', (_, strike) => {
  test.for([
    ['the only survivor', ['a']],
    ['every member', names],
  ] as const)(
    '%s keeps its store while no copy is offered, and uses it again once the fault is gone',
    async ([, struck]) => {
      await fillAndClose();
      const repairs = struck.map((name) => strike(cluster.machines[name]!));
      for (const name of struck) await openUntilItAsks(name);
      await cluster.close();
      for (const repair of repairs) repair();
      for (const name of struck) {
        await cluster.open(name);
        await until(`${name} has checked its store`, () => cluster.machines[name]!.storage().condemned() === undefined);
        for (let at = 0; at < 30; at++) await serves(name, `key-${at}`, `v${at}`);
      }
    },
  );

  test('a member that has waited for a copy rebuilds when the others return', async () => {
    await fillAndClose();
    const { disk } = cluster.machines['a']!;
    strike(cluster.machines['a']!);
    await openUntilItAsks('a');
    disk.saboteur = undefined;
    await Promise.all([cluster.open('b'), cluster.open('c')]);
    for (let at = 0; at < 40; at++) await serves('a', `key-${at}`, `v${at}`);
  });
});

test('the undamaged keys of the last copy can be read after its marker is deleted', async () => {
  await fillAndClose();
  const machine = cluster.machines['a']!;
  faults['a flipped bit in a record']!(machine);
  await openUntilItAsks('a');
  await cluster.close();
  machine.disk.files.unlink(marker);
  await cluster.open('a');
  for (let at = 4; at < 30; at++) expect(await cluster.get('a', `key-${at}`)).toBe(`v${at}`);
});

test.for(['discardStore', 'openStore'] as const)('a member fails if %s fails when a copy is offered', async (step) => {
  await fillAndClose();
  const machine = cluster.machines['a']!;
  machine.storage().condemnStore({ reason: 'a test', checkpoint: 0, differs: true });
  const storage = machine.storage();
  storage[step] = () => Promise.reject(new CoterieError('ERR_STORAGE', { message: 'a bad disk' }));
  await Promise.all([cluster.open('a', { storage }), cluster.open('b'), cluster.open('c')]);
  const { error } = await cluster.engine('a').stopped(null, {});
  expect(error).toMatchObject({ code: 'ERR_STORAGE', message: expect.stringContaining('a bad disk') });
  await cluster.engine('a').close();
  await cluster.open('a');
  await serves('a', 'key-3', 'v3');
});

test('a member that is closed while it replaces its store releases the new one, and rebuilds at the next start', async () => {
  await fillAndClose();
  const machine = cluster.machines['a']!;
  machine.storage().condemnStore({ reason: 'a test', checkpoint: 0, differs: true });
  const storage = machine.storage();
  const discard = storage.discardStore.bind(storage);
  let closed: Promise<unknown> | undefined;
  storage.discardStore = () => {
    closed = cluster.engine('a').close();
    return discard();
  };
  await Promise.all([cluster.open('a', { storage }), cluster.open('b'), cluster.open('c')]);
  await until('it is being closed', () => closed !== undefined);
  await closed;
  await cluster.open('a');
  await serves('a', 'key-3', 'v3');
});
