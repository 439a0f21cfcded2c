import { isUtf8 } from 'node:buffer';
import type { Kv } from '@coterie/kv';
import { areaOf, escaped, keyOf, unescaped } from '@coterie/recipes/layout';

type Store = Kv<Uint8Array, Uint8Array>;

const pageKeys = 50;
const prefixOf = (name: string, folder = ''): Uint8Array => Buffer.from(`${keyOf('queue', name)}/${folder}`);

/** Yields the name of each queue, with one read per queue. */
export async function* queueNames(kv: Store): AsyncGenerator<string> {
  const prefix = Buffer.from(areaOf('queue'));
  for (let gte = prefix; ;) {
    const [entry] = (await kv.range({ prefix, gte }, { limit: 1, keysOnly: true })).entries;
    if (entry === undefined) return;
    const key = Buffer.from(entry.key);
    const slash = key.indexOf('/', prefix.length);
    // '0' follows '/', so the next read starts after this queue.
    gte = Buffer.concat(slash === -1 ? [key, Buffer.of(0)] : [key.subarray(0, slash), Buffer.from('0')]);
    const part = key.subarray(prefix.length, Math.max(slash, 0));
    const name = unescaped(part.toString());
    // A plain put can store a key here that belongs to no queue.
    if (name !== '' && isUtf8(part) && escaped(name) === part.toString()) yield name;
  }
}

export async function queueExists(kv: Store, name: string): Promise<boolean> {
  return (await kv.range({ prefix: prefixOf(name) }, { limit: 1, keysOnly: true })).entries.length > 0;
}

/**
 * Yields pages with the id of each job that is failed now. Later failures are skipped, or a retry of jobs
 * that fail again would never end. It does not read at one revision, which could be compacted meanwhile.
 */
export async function* failedIds(kv: Store, name: string): AsyncGenerator<readonly string[]> {
  const prefix = prefixOf(name, 'failed/');
  const { entries: last, revision } = await kv.range({ prefix }, { limit: 1, keysOnly: true, reverse: true });
  const idOf = (key: Uint8Array): string => Buffer.from(key.subarray(prefix.length)).toString().split('/')[0]!;
  for (let gt = prefix; last[0] !== undefined;) {
    const { entries, more } = await kv.range({ gt, lte: last[0].key }, { limit: pageKeys, keysOnly: true });
    yield entries.filter(({ modRevision }) => modRevision <= revision).map(({ key }) => unescaped(idOf(key)));
    if (!more) return;
    gt = entries.at(-1)!.key;
  }
}
