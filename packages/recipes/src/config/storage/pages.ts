import type { Entry, GetOptions, Kv } from '@coterie/kv';

/**
 * The entries under a prefix, read in pages. Unlike `kv.iterate()` it pins no revision unless the options do, so a slow
 * reader of immutable records is not affected by compaction.
 */
export async function* entriesOf(
  kv: Kv,
  prefix: string,
  limit: number,
  options: () => GetOptions & { readonly reverse?: boolean | undefined },
): AsyncGenerator<Entry, undefined> {
  for (let last: string | undefined; ;) {
    const opts = options();
    const range = opts.reverse === true ? { prefix, lt: last } : { prefix, gt: last };
    const { entries, more } = await kv.range(range, { ...opts, limit });
    yield* entries;
    if (!more) return undefined;
    last = entries.at(-1)!.key;
  }
}
