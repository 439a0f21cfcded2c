import { op, type Kv } from '@coterie/kv';
import { setTimeout as sleep } from 'node:timers/promises';

const putsPerTxn = 100;
const openTxns = 16;
const overloadedMs = 20;

/** Again while the store is overloaded: what only prepares a measurement waits for the disk. */
export async function patiently(write: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await write();
      return;
    } catch (error) {
      if ((error as { code?: string }).code !== 'ERR_OVERLOADED') throw error;
      await sleep(overloadedMs);
    }
  }
}

/** Writes so many keys, many at a time. */
export async function fill(kv: Kv, keys: number, entryOf: (n: number) => readonly [key: string, value: string]) {
  let next = 0;
  const writer = async (): Promise<void> => {
    while (next < keys) {
      const first = next;
      next = Math.min(keys, next + putsPerTxn);
      const puts = Array.from({ length: next - first }, (_, i) => op.put(...entryOf(first + i)));
      await patiently(() => kv.txn({ success: puts }));
    }
  };
  await Promise.all(Array.from({ length: openTxns }, writer));
}
