import { Readable, Writable } from 'node:stream';
import { readBackup } from '@coterie/mvcc/parts';
import type { Kv, Peer } from '../../src/index.js';
import type { ReadName } from './cells.js';
import { hotKey, label, rowRange, type Model } from './model.js';

/** What a read delivered before it reported its end. */
export interface Result {
  readonly items: readonly string[];
  /** The correct results for a read that started at this revision. */
  readonly expected: (revision: number) => readonly (readonly string[])[];
}

/** Awaits `step` after each item or chunk, and so at every page boundary. `unsynced`: a watch ended before `synced`. */
export type Read = (step: () => Promise<void>) => Promise<Result | 'unsynced'>;
export type Reads = Partial<Record<ReadName, Read>>;

export async function drain<T>(source: AsyncIterable<T>, step: () => Promise<void>): Promise<T[]> {
  const items: T[] = [];
  for await (const item of source) {
    items.push(item);
    await step();
  }
  return items;
}

export function kvReads(kv: Kv, model: Model): Reads {
  const rows: Result['expected'] = (revision) => [model.stateAt(revision, rowRange.prefix)];
  const history = async (key: string, step: () => Promise<void>): Promise<Result> => ({
    items: (await drain(kv.history(key), step)).map(({ entry }) => label(entry)),
    expected: () => model.historiesOf(key),
  });
  const initialState: Read = async (step) => {
    const items: string[] = [];
    for await (const { kind, events } of kv.watch(rowRange, { initial: true })) {
      if (kind === 'synced') return { items, expected: rows };
      items.push(...events.map(({ entry }) => label(entry)));
      await step();
    }
    return 'unsynced';
  };
  return {
    iterate: async (step) => ({ items: (await drain(kv.iterate(rowRange), step)).map(label), expected: rows }),
    'iterate the past in reverse': async (step) => ({
      items: (await drain(kv.iterate(rowRange, { revision: model.past, reverse: true }), step)).map(label).reverse(),
      expected: () => rows(model.past),
    }),
    history: (step) => history(hotKey, step),
    'history of an uncached key': (step) => history(model.coldKey(), step),
    'initial state': initialState,
    'initial state after a reconnect': initialState,
  };
}

export function localReads(kv: Kv & Pick<Peer, 'backup'>, model: Model): Reads {
  const backup: Read = async (step) => {
    const chunks: Uint8Array[] = [];
    const write = (chunk: Uint8Array, _: unknown, done: () => void): void => {
      chunks.push(chunk);
      void step().then(done);
    };
    await kv.backup(new Writable({ highWaterMark: 0, write }));
    return backupResult(chunks, model);
  };
  return { ...kvReads(kv, model), backup };
}

/** A backup that was reported as complete and fails its verification is a wrong result, not an error. */
export async function backupResult(chunks: readonly Uint8Array[], model: Model): Promise<Result> {
  const items: string[] = [];
  try {
    for await (const part of readBackup(Readable.from(chunks)))
      if (part.kind === 'keys') items.push(...part.items.map(({ key, record }) => label({ key, ...record })));
  } catch (error) {
    items.push(String(error));
  }
  return { items, expected: (revision) => [model.stateAt(revision)] };
}
