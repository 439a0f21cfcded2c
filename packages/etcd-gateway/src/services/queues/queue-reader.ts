import { onceAborted, type RangeRequest, type RawBatch } from '@coterie/kv';
import { keyAlone, type KeyRange, type RawEntry } from '@coterie/kv/commands';
import type { GatewayEngine, Position, Positioned } from '@coterie/peer/gateway';
import { defaultControl } from '../../access/user.js';
import { despiteCompaction } from '../../kv/range-reader.js';
import { etcdError, hasCode } from '../../wire/status.js';

const pageEntries = 1_000;
const forward = { limit: pageEntries, reverse: false, countOnly: false, consistency: 'serializable' } as const;

/** Negative, because the watches of the Watch service count up. */
let lastWatchId = 0;

/** Reads the keys of a lock or an election from this member's replica. The caller has authorized the read. */
export class QueueReader {
  readonly #engine: GatewayEngine;

  constructor(engine: GatewayEngine) {
    this.#engine = engine;
  }

  /** Visits the keys of the latest revision, without values. The position has that revision. */
  async scan(range: KeyRange, visit: (entry: RawEntry) => void): Promise<Position> {
    const at: { revision?: number } = {};
    for (let start: string = range.start; ;) {
      const request: RangeRequest = { ...forward, range: { ...range, start }, keysOnly: true, ...at };
      const { result, position } = await this.#engine.range(request, defaultControl);
      for (const entry of result.entries) visit(entry);
      if (!result.more) return { ...position, revision: result.revision };
      at.revision = result.revision;
      start = `${result.entries.at(-1)!.key}\0`;
    }
  }

  /** The key that was created first, with its value. Linearizable. */
  oldest(range: KeyRange): Promise<Positioned<RawEntry | undefined>> {
    return despiteCompaction(async () => {
      await this.#engine.position({ consistency: 'linearizable' }, defaultControl);
      let first: RawEntry | undefined;
      const position = await this.scan(range, (entry) => {
        if (entry.createRevision < (first?.createRevision ?? Infinity)) first = entry;
      });
      if (first === undefined) return { result: undefined, position };
      const request = { ...forward, range: keyAlone(first.key), keysOnly: false, revision: position.revision };
      return { result: (await this.#engine.range(request, defaultControl)).result.entries[0], position };
    });
  }

  /** The changes after a revision. They end when the signal aborts, or when a compaction has removed the next one. */
  async *changes(range: KeyRange, revision: number, signal: AbortSignal): AsyncGenerator<RawBatch, void> {
    if (signal.aborted) return;
    const stream = this.#engine.watch({
      ...{ id: --lastWatchId, ranges: [range], fromRevision: revision + 1 },
      ...{ prev: false, initial: false, progress: false, overflow: 'resume' },
    });
    const unlisten = onceAborted(signal, () => stream.close());
    try {
      for (let batches = await stream.next(); batches !== undefined; batches = await stream.next())
        yield* batches.filter(({ kind }) => kind === 'change');
      if (!signal.aborted) throw etcdError('stopped');
    } catch (error) {
      if (!hasCode(error, 'ERR_COMPACTED')) throw error;
    } finally {
      unlisten();
      stream.close();
    }
  }
}
