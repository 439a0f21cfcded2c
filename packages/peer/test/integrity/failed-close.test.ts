import { CoterieError } from '@coterie/errors';
import { expect, test } from 'vitest';
import { codeOf, SmallCluster, until } from './small-cluster.js';

test('a solo peer that failed with a damaged store can be closed and opened again', async () => {
  const cluster = new SmallCluster(['a']);
  await cluster.openAll();
  await cluster.fill('a', 40);
  await cluster.damage('a', 'key-3');
  const engine = cluster.engine('a');
  expect(await codeOf(cluster.get('a', 'key-3'))).toBe('ERR_CORRUPT');
  await until('it has failed', () => engine.status.state === 'failed');
  await engine.close();
  // This open would fail if the store had not been released.
  await cluster.open('a');
  await cluster.close();
});

test('a peer closed during a rebuild stops after the current read of its store, and discards nothing', async () => {
  const cluster = new SmallCluster(['a', 'b']);
  await cluster.openAll();
  const name = cluster.followers[0]!;
  await cluster.fill(name, 40);
  await cluster.engine(name).close();
  const machine = cluster.machines[name]!;
  machine.storage().condemnStore({ reason: 'a test', checkpoint: 0, differs: false });
  const storage = machine.storage();
  let readings = 0;
  let closed: Promise<unknown> | undefined;
  storage.openStore = () => {
    readings++;
    closed ??= cluster.engine(name).close();
    return Promise.reject(new CoterieError('ERR_CORRUPT', { message: 'a bad read' }));
  };
  await cluster.open(name, { storage });
  await until('it is being closed', () => closed !== undefined);
  await closed;
  expect({ readings, differs: machine.storage().condemned()?.differs }).toEqual({ readings: 1, differs: false });
  await cluster.close();
});
