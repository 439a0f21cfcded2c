import { onceAborted, type RangeRequest, type RawBatch } from '@coterie/kv';
import { keyAlone, replicatedLimits, type KeyRange, type RawEntry } from '@coterie/kv/commands';
import type { GatewayEngine, Position, Positioned } from '@coterie/peer/gateway';
import { Pacer } from '@coterie/system';
import { hasCode } from '@coterie/errors';
import { Lane } from '../../budget/lane.js';
import { defaultControl } from '../../call.js';
import { despiteCompaction } from '../../kv/range-reader.js';
import { etcdError } from '../../wire/status.js';

const page = { limit: 1_000, bytesMax: 256 << 10 } as const;
const readsMax = 8;
const forward = { ...page, reverse: false, countOnly: false, consistency: 'serializable' } as const;
const changesOnly = { prev: false, initial: false, progress: false, overflow: 'resume' } as const;

/** Negative, because the watches of the Watch service count up. */
let lastWatchId = 0;

/**
 * Reads the keys of locks and elections for one account, from this member's replica. It paces itself, because a read
 * can serve many calls. The caller has authorized the read.
 */
export class QueueReader {
  readonly #engine: GatewayEngine;
  readonly #lane = new Lane(readsMax * replicatedLimits.valueBytes);
  readonly #pacer = new Pacer();

  constructor(engine: GatewayEngine) {
    this.#engine = engine;
  }

  /** Visits the keys of the latest revision, without values. The position has that revision. */
  async scan(range: KeyRange, visit: (entry: RawEntry) => void): Promise<Position> {
    const at: { revision?: number } = {};
    for (let start: string = range.start; ;) {
      const request: RangeRequest = { ...forward, range: { ...range, start }, keysOnly: true, ...at };
      const { result, position } = await this.#range(request);
      for (const entry of result.entries) visit(entry);
      if (!result.more) return { ...position, revision: result.revision };
      at.revision = result.revision;
      start = `${result.entries.at(-1)!.key}\0`;
    }
  }

  /** Whether the queue had other keys when one was created at this revision. Undefined after a compaction. */
  async hadToWait(range: KeyRange, revision: number): Promise<boolean | undefined> {
    try {
      return (await this.#range({ ...forward, range, limit: 2, keysOnly: true, revision })).result.entries.length > 1;
    } catch (error) {
      if (hasCode(error, 'ERR_COMPACTED')) return undefined;
      throw error;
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
      return { result: (await this.#range(request)).result.entries[0], position };
    });
  }

  /** The changes after a revision. They end when the signal aborts, or when a compaction has removed the next one. */
  async *changes(range: KeyRange, revision: number, signal: AbortSignal): AsyncGenerator<readonly RawBatch[], void> {
    if (signal.aborted) return;
    const stream = this.#engine.watch({
      ...changesOnly,
      id: --lastWatchId,
      ranges: [range],
      fromRevision: revision + 1,
    });
    const unlisten = onceAborted(signal, () => stream.close());
    try {
      for (let batches = await stream.next(); batches !== undefined; batches = await stream.next())
        yield batches.filter(({ kind }) => kind === 'change');
      if (!signal.aborted) throw etcdError('stopped');
    } catch (error) {
      if (!hasCode(error, 'ERR_COMPACTED')) throw error;
    } finally {
      unlisten();
      stream.close();
    }
  }

  #range(request: RangeRequest): ReturnType<GatewayEngine['range']> {
    return this.#lane.run(replicatedLimits.valueBytes, async () => {
      const result = await this.#engine.range(request, defaultControl);
      await this.#pacer.turn();
      return result;
    });
  }
}
