import { SeededRandom } from '@coterie/raft/testing';
import { ModelOrderedStores, openLevelStore } from '@coterie/store';
import { MemoryDisk } from '@coterie/wal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LeaseIndex } from '../../src/apply/lease/lease-index.js';
import { MvccStateMachine } from '../../src/machine.js';
import { cluster } from '../faults/recording.js';
import { applyEntry } from '../machine/apply-entry.js';
import { LogWriter } from '../machine/log-writer.js';
import { VirtualClock } from '../machine/virtual-clock.js';

async function open(defer: (run: () => void) => void) {
  const { files, background } = new MemoryDisk({ random: new SeededRandom(1), schedule: (_, run) => defer(run) });
  const store = await openLevelStore({
    directory: '/s',
    files,
    background,
    ordered: new ModelOrderedStores(defer),
    defer,
  });
  const machine = new MvccStateMachine({ store, clock: new VirtualClock(), scheduler: { defer } });
  machine.attach({ checkpointed: () => undefined, failed: () => undefined });
  onTestFinished(() => machine.close());
  return machine;
}

// A member that blocks for seconds misses its pings, and the leader sends the whole snapshot again.
test("a snapshot's leases are decoded once, over several event-loop iterations", async () => {
  const [leader, writer] = [await open(setImmediate), new LogWriter()];
  for (let at = 0; at < 2_500; at++)
    writer.write({ kind: 'put', key: `${at}`, value: Uint8Array.of(), prev: false, ttlMs: 60_000 });
  for (const entry of writer.log) await applyEntry(leader, entry, (ready) => ready);
  leader.applyCluster(writer.append([]), cluster);
  leader.logDurable(writer.log.length);
  await leader.checkpointNow();
  const { meta, source } = await leader.openSnapshot();

  const add = vi.spyOn(LeaseIndex.prototype, 'add');
  onTestFinished(() => add.mockRestore());
  const decoded = new Set<number>();
  const follower = await open((run) => {
    decoded.add(add.mock.calls.length);
    setImmediate(run);
  });
  const sink = await follower.receiveSnapshot(meta);
  await sink.write(await source.read(0, source.size));
  await Promise.all([sink.commit(), source.close()]);
  expect([follower.counts.leases, [...decoded]]).toEqual([0, [0, 1_000, 2_000, 2_500]]);
  follower.installSnapshot(meta);
  expect([follower.counts.leases, add.mock.calls.length]).toEqual([2_500, 2_500]);
});
