import type { CoterieError } from '@coterie/errors';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { PeerEngine } from '../../src/calls/peer-engine.js';
import { codeOf, SmallCluster, until } from './small-cluster.js';

const range = { start: '' };
const whole = { range, limit: 0, reverse: false, keysOnly: false, countOnly: false };
const linearizable = { consistency: 'linearizable' } as const;
const serializable = { consistency: 'serializable' } as const;

/** Each kind of read, at each place where it can wait: for the leader, for a revision, or for the disk. */
const reads: Record<string, (engine: PeerEngine) => Promise<unknown>> = {
  get: (engine) => engine.get({ key: 'key-5', ...linearizable }, {}),
  range: (engine) => engine.range({ ...whole, ...linearizable }, {}),
  versions: (engine) => engine.versions({ key: 'key-5', limit: 1, ...linearizable }, {}),
  iterate: (engine) => engine.iterate({ range, reverse: false }).next(),
  lease: (engine) => engine.lease({ id: 1 }, {}),
  leases: (engine) => engine.leases(null).next(),
  quotas: (engine) => engine.quotas(null, {}),
  backup: (engine) => engine.backup(linearizable).next(),
  ready: (engine) => engine.ready(null, {}),
  'get of a later revision': (engine) => engine.get({ key: 'key-5', ...serializable, minRevision: 1e6 }, {}),
  'get from the disk': (engine) => engine.get({ key: 'key-5', ...serializable }, {}),
  'range from the disk': (engine) => engine.range({ ...whole, ...serializable }, {}),
  'range from the disk, with a timeout': (engine) => engine.range({ ...whole, ...serializable }, { timeoutMs: 60_000 }),
  'versions from the disk': (engine) => engine.versions({ key: 'key-5', limit: 1, ...serializable }, {}),
};

/** A cluster with damage in `key-3` of one member. */
async function damaged(names: string[]) {
  const cluster = new SmallCluster(names);
  onTestFinished(() => cluster.close());
  await cluster.openAll();
  const name = cluster.followers[0] ?? cluster.leader;
  await cluster.fill(name, 40);
  await cluster.damage(name, 'key-3');
  return { cluster, name, engine: cluster.engine(name) };
}

/** Starts the reads, and ends the replica beneath them. @returns the error of each read */
async function interrupted(end: (cluster: SmallCluster, name: string) => Promise<unknown>) {
  const { cluster, name, engine } = await damaged(['a', 'b']);
  // Not `cluster.leader`: after a pause of the process, the damaged member may have been elected.
  await cluster.engine(name === 'a' ? 'b' : 'a').close();
  // A slow disk: these reads reach the store only when it has closed.
  const { machine } = engine.replica!;
  const close = machine.close.bind(machine);
  const closed = new Promise((resolve) =>
    vi.spyOn(machine, 'close').mockImplementation(() => close().finally(() => resolve(undefined))),
  );
  const spies = (['get', 'range', 'versions'] as const).map((method) => {
    const read = machine[method].bind(machine) as (...request: unknown[]) => never;
    return vi.spyOn(machine, method).mockImplementation((...request: unknown[]) => closed.then(() => read(...request)));
  });

  const errors = Object.entries(reads).map(async ([kind, read]) => [
    kind,
    await read(engine).catch((error: unknown) => error),
  ]);
  await until('the reads wait for the disk', () => spies.every(({ mock }) => mock.calls.length > 0));
  for (const spy of spies) spy.mockRestore();
  await end(cluster, name);
  return Object.fromEntries(await Promise.all(errors));
}

const each = (error: Partial<CoterieError>) =>
  Object.fromEntries(Object.keys(reads).map((kind) => [kind, expect.objectContaining(error)]));

// Recipes take ERR_CLOSED as final, and would end their loops although the member returns.
test('reads that a rebuild interrupts fail with a retryable error', async () => {
  const errors = await interrupted((cluster, name) => cluster.get(name, 'key-3').catch(() => undefined));
  expect(errors).toEqual(each({ code: 'ERR_CORRUPT', retryable: true }));
});

test('reads that close() interrupts fail with ERR_CLOSED', async () => {
  const errors = await interrupted((cluster, name) => cluster.engine(name).close());
  expect(errors).toEqual(each({ code: 'ERR_CLOSED' }));
});

test('a read that close() interrupts before the peer has a replica fails with ERR_CLOSED', async () => {
  const cluster = new SmallCluster(['a', 'b']);
  const engine = await cluster.open('a');
  const code = codeOf(reads['get']!(engine));
  await engine.close();
  expect(await code).toBe('ERR_CLOSED');
});

test('a solo peer cannot rebuild, so a read that its damage interrupts is not retryable', async () => {
  const { cluster, name, engine } = await damaged(['a']);
  const readOn = async (): Promise<never> => {
    for (;;) await reads['lease']!(engine);
  };
  const error = readOn().catch((thrown: unknown) => thrown);
  await codeOf(cluster.get(name, 'key-3'));
  expect(await error).toMatchObject({ retryable: false });
});
