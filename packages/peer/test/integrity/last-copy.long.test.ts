import { setTimeout as sleep } from 'node:timers/promises';
import { CoterieError } from '@coterie/errors';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { Rebuild } from '../../src/integrity/rebuild.js';
import type { PeerParts } from '../../src/lifecycle/peer-parts.js';
import { codeOf, type Machine, SmallCluster, until } from './small-cluster.js';

const names = ['a', 'b', 'c'];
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

async function openUntilItAsks(name: string, more: Partial<PeerParts> = {}) {
  await cluster.open(name, more);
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

test('a refused offer deletes nothing, and offers after an aborted one use the same new store', async () => {
  await fillAndClose();
  const machine = cluster.machines['a']!;
  machine.storage().condemnStore({ reason: 'a test', checkpoint: 0, differs: true });
  const storage = machine.storage();
  const discard = vi.spyOn(storage, 'discardStore');
  const run = vi.spyOn(Rebuild.prototype, 'run');
  onTestFinished(() => run.mockRestore());
  await openUntilItAsks('a', { storage });
  const conf = { voters: [1, 2, 3], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  const offer = (index: number) => (run.mock.contexts[0] as Rebuild).receive({ index, term: 1, conf, size: 1000 });

  await expect(offer(1)).rejects.toThrow('or later is wanted');
  expect(discard).not.toHaveBeenCalled();

  await (await offer(1000)).abort();
  await Promise.all([cluster.open('b'), cluster.open('c')]);
  await serves('a', 'key-3', 'v3');
  expect(discard).toHaveBeenCalledOnce();
});

test.for(['discardStore', 'openStore'] as const)('a member fails if %s fails when a copy is offered', async (step) => {
  await fillAndClose();
  const machine = cluster.machines['a']!;
  machine.storage().condemnStore({ reason: 'a test', checkpoint: 0, differs: true });
  const storage = machine.storage();
  vi.spyOn(storage, step).mockRejectedValue(new CoterieError('ERR_STORAGE', { message: 'a bad disk' }));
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
  const openStore = storage.openStore.bind(storage);
  const steps: string[] = [];
  storage.openStore = async (index) => {
    void cluster
      .engine('a')
      .close()
      .then(() => steps.push('peer closed'));
    await sleep(50);
    const store = await openStore(index);
    const close = store.close.bind(store);
    store.close = () => close().then(() => void steps.push('store closed'));
    return store;
  };
  await Promise.all([cluster.open('a', { storage }), cluster.open('b'), cluster.open('c')]);
  await until('it is closed', () => steps.includes('peer closed'));
  expect(steps).toEqual(['store closed', 'peer closed']);
  await cluster.open('a');
  await serves('a', 'key-3', 'v3');
});
