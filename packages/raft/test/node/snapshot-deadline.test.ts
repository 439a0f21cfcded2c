import { expect, it } from 'vitest';
import { defaultNodeOptions } from '../../src/node/options.js';
import type { SnapshotSource } from '../../src/index.js';
import { SnapshotHolds } from '../../src/node/snapshot-holds.js';
import { SnapshotTransfers } from '../../src/node/snapshot-transfers.js';

const MiB = 2 ** 20;
const { snapshotTransferMs } = defaultNodeOptions;
const ignore = (): void => undefined;

it.each([
  [1, 1],
  [64, 1],
  [192, 3],
])(
  'a snapshot transfer that has sent %i MiB is aborted and releases the log after %i × snapshotTransferMs',
  async (moved, times) => {
    let now = 0;
    const clock = { now: () => now, setInterval: () => 0, clearInterval: ignore };
    const holds = new SnapshotHolds({ commit: 9, matchOf: () => 0 } as never, clock, defaultNodeOptions, ignore);
    const opened = { meta: { index: 9 }, source: { size: 1_024 * MiB, read: ignore, close: ignore } };
    let signal: AbortSignal | undefined;
    const sendSnapshot = (_to: number, _meta: unknown, source: SnapshotSource, options: { signal: AbortSignal }) => {
      signal = options.signal;
      void source.read((moved - 1) * MiB, MiB);
      return new Promise(ignore);
    };
    const snapshots = { openSnapshot: () => Promise.resolve(opened) };
    const parts = { clock, snapshots, transport: { sendSnapshot }, observer: ignore };
    const transfers = new SnapshotTransfers({ parts, holds, leaves: ignore } as never, snapshotTransferMs);
    const stateAt = (ms: number) => {
      now = ms;
      transfers.sweep();
      holds.sweep();
      return { aborted: signal?.aborted, holds: [...holds.all].length };
    };
    transfers.begin(2);
    await new Promise((resolve) => setImmediate(resolve));
    expect(stateAt(times * snapshotTransferMs)).toEqual({ aborted: false, holds: 1 });
    expect(stateAt(times * snapshotTransferMs + 1)).toEqual({ aborted: true, holds: 0 });
  },
);
