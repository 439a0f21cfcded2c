import { expect } from 'vitest';
import type { Kv } from '../../src/index.js';
import { entryShown, type describe } from './content.mjs';

/** An entry as `entryShown` writes it. The key is in base64. */
type Row = readonly [key: string, value: unknown, created: unknown, modRevision: number, ...rest: unknown[]];
type Change = readonly [revision: number, type: string, reason: string | null, entry: Row, prev: Row | null];

const bytesOf = (key: string): Buffer => Buffer.from(key, 'base64');

/**
 * Compares every retained revision, and the history of every key, with what the release itself reported. The expected
 * states come from undoing the changes that its watch showed.
 */
export async function expectPast(kv: Kv, was: Awaited<ReturnType<typeof describe>>): Promise<void> {
  const bytes = kv.withEncoding({ key: 'bytes', value: 'bytes' });
  const newestFirst = (was.history as unknown as Change[]).toReversed();
  const state = new Map((was.entries as unknown as Row[]).map((row) => [row[0], row]));
  const keys = new Set([...state.keys(), ...newestFirst.map(([, , , [key]]) => key)]);
  expect(was.revision - was.compactRevision).toBeGreaterThan(200);

  for (let revision = was.revision - 1; revision >= was.compactRevision; revision--) {
    for (const [, , , [key], prev] of newestFirst.filter(([at]) => at === revision + 1)) {
      if (prev === null) state.delete(key);
      else state.set(key, prev);
      const entry = await bytes.get(bytesOf(key), { revision });
      expect(entry === undefined ? null : entryShown(entry), `${key} at ${revision}`).toEqual(prev);
    }
    expect((await bytes.range({ all: true }, { revision, countOnly: true })).count).toBe(state.size);
    if ((revision - was.compactRevision) % 20 !== 0) continue;
    const { entries } = await bytes.range({ all: true }, { revision });
    const expected = [...state.values()].sort(([a], [b]) => bytesOf(a).compare(bytesOf(b)));
    expect(entries.map(entryShown), `revision ${revision}`).toEqual(expected);
  }

  for (const key of keys) {
    const expected = newestFirst.filter((change) => change[3][0] === key).map((change) => change.slice(1, 4));
    if (state.has(key)) expected.push(['put', null, state.get(key)!]);
    const found: unknown[] = [];
    for await (const event of bytes.history(bytesOf(key)))
      found.push([event.type, event.type === 'put' ? null : event.reason, entryShown(event.entry)]);
    expect(found, `the history of ${key}`).toEqual(expected);
  }
}
