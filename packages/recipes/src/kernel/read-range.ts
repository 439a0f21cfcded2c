import type { Entry, GetOptions, Kv, Range } from '@coterie/kv';

const pageEntries = 1_000;

/** All entries of a range at one revision. */
export interface RangeState<V> {
  readonly revision: number;
  readonly entries: readonly Entry<string, V>[];
}

/**
 * Reads a whole range in pages, at the revision in the options or at the current one.
 *
 * @throws CoterieError the errors of any read
 */
export async function readRange<V>(kv: Kv<string, V>, range: Range, opts: GetOptions = {}): Promise<RangeState<V>> {
  const entries: Entry<string, V>[] = [];
  let page = await kv.range(range, { ...opts, limit: pageEntries });
  const { revision } = page;
  entries.push(...page.entries);
  while (page.more) {
    const rest = { ...range, gte: undefined, gt: entries.at(-1)!.key } as Range;
    page = await kv.range(rest, { ...opts, limit: pageEntries, revision });
    entries.push(...page.entries);
  }
  return { revision, entries };
}
