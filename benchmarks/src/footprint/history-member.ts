// A solo member that writes a long history, or reads it and prints its memory.
import { openPeer } from 'coterie';
import { setTimeout as sleep } from 'node:timers/promises';
import { keyName } from '../load/put-load.js';

export interface HistoryOrder {
  readonly do: 'write' | 'read';
  readonly dataDir: string;
  readonly historyBytes: number;
  readonly valueBytes: number;
}

/** In bytes. `before` is after the same reads at the current revision. */
export interface HistoryMemory {
  readonly before: number;
  readonly peak: number;
  /** The growth of heap and buffers, after garbage collection. */
  readonly retained: number;
}

const order = JSON.parse(process.argv[2]!) as HistoryOrder;
const [keys, putsPerTxn, clients] = [100_000, 50, 64];
/** What an overwrite takes in the history besides its two values, with these keys. */
const changeBytes = 110;
const firstRevision = keys / putsPerTxn + 1;
const random = (below: number): number => Math.floor(Math.random() * below);
const peer = await openPeer({
  name: 'a',
  cluster: { id: 'history', solo: true },
  dataDir: order.dataDir,
  autoCompact: false,
});

async function repeat(times: number, call: (at: number) => Promise<unknown>): Promise<void> {
  let started = 0;
  const client = async (): Promise<void> => {
    while (started < times) await call(started++);
  };
  await Promise.all(Array.from({ length: clients }, client));
}

async function write(): Promise<void> {
  const value = 'x'.repeat(order.valueBytes);
  const put = (key: (at: number) => number): Promise<unknown> => {
    const names = new Set(Array.from({ length: putsPerTxn }, (_, at) => keyName(key(at))));
    return peer.txn({ success: [...names].map((name) => peer.op.put(name, value)) });
  };
  await repeat(keys / putsPerTxn, (txn) => put((at) => txn * putsPerTxn + at));
  await repeat(order.historyBytes / (2 * order.valueBytes + changeBytes) / putsPerTxn, () => put(() => random(keys)));
}

async function read(at: () => { revision?: number }): Promise<void> {
  await repeat(30_000, () => peer.get(keyName(random(keys)), at()));
  await repeat(1_000, () => peer.range({ gte: keyName(random(keys)) }, { limit: 100, ...at() }));
}

async function collected(): Promise<number> {
  // Buffers are freed after the collection that found them.
  gc!();
  await sleep(300);
  gc!();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

async function measure(): Promise<HistoryMemory> {
  const { revision } = await peer.range({ all: true }, { limit: 1 });
  // Fills the cache of current records, which has a limit of its own.
  await repeat(2 * keys, (at) => peer.get(keyName(at % keys)));
  await read(() => ({}));
  const before = process.memoryUsage.rss();
  const held = await collected();
  let peak = before;
  const timer = setInterval(() => (peak = Math.max(peak, process.memoryUsage.rss())), 10);
  await read(() => ({ revision: firstRevision + random(revision - firstRevision) }));
  clearInterval(timer);
  return { before, peak, retained: (await collected()) - held };
}

if (order.do === 'write') await write();
else console.log(JSON.stringify(await measure()));
await peer.close();
