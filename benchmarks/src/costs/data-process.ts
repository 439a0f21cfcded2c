// A process of the costs suite that writes a data directory, or opens one that a killed process has left.
import type * as Coterie from 'coterie';
import type * as Mvcc from 'coterie/mvcc';
import { obeyOrders } from '../groups/deployed-process.js';
import { digested } from '../load/digested.js';
import { patiently } from '../load/fill.js';
import { randomValues } from '../load/put-load.js';
import { Callers } from './callers.js';
import { keyOf } from './calls.js';
import { importEntry, soloPeer, type ProcessOptions } from './open-build.js';
import { cpuUs } from './process-meter.js';

/** A request to the process. */
export type DataOrder =
  | { readonly type: 'fill-peer'; readonly isLarge: boolean }
  | { readonly type: 'write-log'; readonly puts: number }
  | { readonly type: 'reopen' | 'close' };

const putsPerTxn = 100;
const lastKey = 'last';

const given = JSON.parse(process.argv[2] ?? '{}') as ProcessOptions;
const coterie = await importEntry<typeof Coterie>(given, 'index');
const mvcc = await importEntry<typeof Mvcc>(given, 'mvcc');
const values = randomValues(given.valueBytes);
const valueOf = (n: number): string => values[n % values.length]!;

const openStore = (): Promise<Mvcc.KvStore> =>
  mvcc.openStore({ dir: given.dataDir, memoryBytes: given.memoryBytes, closeTimeoutMs: 120_000 });

/** The benchmarks' usual `fill` builds its operations with this checkout, not with the measured build. */
async function fill(kv: Coterie.Peer | Mvcc.KvStore): Promise<void> {
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < given.keys) {
      const first = next;
      next = Math.min(given.keys, first + putsPerTxn);
      const success = Array.from({ length: next - first }, (_, i) => kv.op.put(keyOf(first + i), valueOf(first + i)));
      await patiently(() => kv.txn({ success }));
    }
  };
  await Promise.all(Array.from({ length: 8 }, writer));
}

async function fillPeer(isLarge: boolean): Promise<void> {
  const peer = await coterie.openPeer(soloPeer(given));
  await peer.ready();
  await fill(peer);
  if (isLarge) await digested(() => [cpuUs()], undefined, 5);
  await peer.close();
}

/** Leaves the store open, with all keys in a checkpoint and the puts only in the log. */
async function writeLog(puts: number): Promise<void> {
  const filled = await openStore();
  await fill(filled);
  await filled.close();
  const store = await openStore();
  const checkpoints = async (): Promise<number> => (await store.diagnostics()).store.checkpoints;
  const before = await checkpoints();
  await new Callers({ make: (n) => store.put(keyOf(n), valueOf(n + 1)) }, given.keys).run(puts, 64);
  await store.put(lastKey, '');
  if ((await checkpoints()) > before) throw new Error(`a checkpoint shortened the log of ${puts} puts`);
}

/** @returns the CPU time until the first read, in µs */
async function reopen(): Promise<number> {
  const before = cpuUs();
  const last = await (await openStore()).get(lastKey);
  if (last === undefined) throw new Error('the last write before the kill is missing');
  return cpuUs() - before;
}

obeyOrders(async (order: DataOrder): Promise<unknown> => {
  switch (order.type) {
    case 'fill-peer':
      return fillPeer(order.isLarge);
    case 'write-log':
      return writeLog(order.puts);
    case 'reopen':
      return reopen();
    case 'close':
      return undefined;
  }
});
