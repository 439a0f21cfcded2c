import type { MvccStateMachine } from '@coterie/mvcc';
import type { openLevelStore } from '@coterie/store';
import { SeededRandom } from '@coterie/raft/testing';
import { MemoryDisk, ModelOrderedStores } from '@coterie/mvcc/testing';
import { createHash } from 'node:crypto';
import { cluster } from '../../../mvcc/test/faults/recording.js';
import { applyEntry } from '../../../mvcc/test/machine/apply-entry.js';
import { LogWriter } from '../../../mvcc/test/machine/log-writer.js';
import { VirtualClock } from '../../../mvcc/test/machine/virtual-clock.js';

const digest = (bytes: Uint8Array) => ({
  length: bytes.length,
  hash: createHash('sha256').update(bytes).digest('hex'),
});

/** Its leases fill many pages, and more than one slice of a record. */
function leasedLog(level: number): LogWriter {
  const writer = new LogWriter();
  writer.write({ kind: 'raiseLevel', level, members: [] }, { kind: 'grantLease', id: 7, ttlMs: 60_000 });
  for (let at = 0; at < 4_000; at++) {
    const key = String((at * 7) % 3_001).padEnd(200, 'x');
    const leased = at % 50 === 0 ? { lease: 7 } : { ttlMs: 60_000 + at };
    writer.write({ kind: 'put', key, value: Uint8Array.of(at), prev: false, ...leased });
  }
  return writer;
}

/** The snapshot and the backup that a build makes of a fixed log, at a feature level. */
export async function transferredBytes(open: typeof openLevelStore, Machine: typeof MvccStateMachine, level: number) {
  const defer = (run: () => void): void => void setImmediate(run);
  const { files, background } = new MemoryDisk({ random: new SeededRandom(1), schedule: (_, run) => defer(run) });
  const store = await open({ directory: '/store', files, background, ordered: new ModelOrderedStores(defer), defer });
  const writer = leasedLog(level);
  const machine = new Machine({ store, clock: new VirtualClock(), scheduler: { defer } });
  machine.attach({ checkpointed: () => undefined, failed: () => undefined });
  for (const entry of writer.log) await applyEntry(machine, entry, (ready) => ready);
  machine.applyCluster(writer.append([]), cluster);
  machine.logDurable(writer.log.length);
  await machine.checkpointNow();
  const { source } = await machine.openSnapshot();
  const snapshot = digest(await source.read(0, source.size));
  const stream = machine.backup({ source: 'store', clusterId: '', uid: '1', wallMs: 1 });
  const chunks: Uint8Array[] = [];
  for (let read; (read = await stream.next()) !== undefined;) chunks.push(...read.map(({ bytes }) => bytes));
  await source.close();
  await machine.close();
  return { snapshot, backup: digest(Buffer.concat(chunks)) };
}
