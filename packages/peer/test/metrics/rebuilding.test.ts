import { guardedLogger } from '@coterie/kv';
import { SystemClock } from '@coterie/system';
import { expect, onTestFinished, test } from 'vitest';
import { EngineMeter } from '../../src/metrics/engine-meter.js';
import { SmallCluster, until } from '../integrity/small-cluster.js';

test("a peer reports metrics while it waits for a rebuild, and adds its store's metrics afterwards", async () => {
  const cluster = new SmallCluster(['a', 'b']);
  onTestFinished(() => cluster.close());
  await cluster.openAll();
  await cluster.fill('a', 40);
  await cluster.close();
  cluster.machines['b']!.storage().condemnStore({ reason: 'a test', checkpoint: 0, differs: false });
  const parts = { clock: new SystemClock(), logger: guardedLogger(undefined), electionTimeoutMs: 250 };
  const meter = new EngineMeter({ ...parts, dataDir: undefined, transport: undefined });
  const engine = await cluster.open('b', { meter });

  const during = (await engine.metrics(null, {})).metrics;
  expect(during['coterie_state']!.samples).toContainEqual({ labels: { state: 'rebuilding' }, value: 1 });
  expect(during['coterie_read_failures_total']!.samples).toHaveLength(1);
  expect(during['coterie_revision']!.samples).toEqual([]);

  await cluster.open('a');
  await until('it is rebuilt', () => engine.status.state === 'ready');
  expect((await engine.metrics(null, {})).metrics['coterie_revision']!.samples).toHaveLength(1);
});
