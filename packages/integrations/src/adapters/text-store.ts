import { invalid } from '@coterie/errors';
import { type AnyKv, checkMethods, checkOptionNames, type Kv, isPlainObject, kindOf, type Range } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import { keyPages, rangeAfter, type ListKeys } from '@coterie/kv/parts';

/** Keys per `getMany`. So many values of the largest size fit into one response. */
const keysPerRead = 64;

/**
 * Validates an adapter's arguments, and returns a view with string keys and values below its prefix.
 *
 * @param known the names of the adapter's options
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function adapterView(kv: AnyKv, options: unknown, known: Record<string, true>, defaultPrefix: string): Kv {
  if (typeof kv !== 'object' || kv === null) throw invalid('kv', `must be a peer, client or store, not ${kindOf(kv)}`);
  checkKv(kv);
  if (!isPlainObject(options)) throw invalid('options', `must be an object, not ${kindOf(options)}`);
  checkOptionNames('', options, known);
  const { prefix = defaultPrefix } = options;
  return kv.withEncoding({ key: 'utf8', value: 'utf8' }).namespace(prefix as string);
}

/** Explains the usual mistakes of those who come from a Redis store. */
function checkKv(kv: object): void {
  const { get, then } = kv as Record<string, unknown>;
  if (typeof get !== 'function') {
    const lacks = (remedy: string) => invalid('kv.get', `must be a function: ${remedy}`);
    if (typeof then === 'function') throw lacks('kv is a promise, so await the call that opens or connects it');
    if (isPlainObject(kv))
      throw lacks('pass a Coterie peer, client or store as the first argument, and options as the second');
  }
  checkMethods('kv', kv, ['get', 'put', 'withEncoding']);
}

/**
 * Converts a library's TTL to one that the store accepts. Such TTLs may be fractional, very short or infinite.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if it is not a number
 */
export function storedTtlMs(ms: number): number | undefined {
  if (typeof ms !== 'number' || Number.isNaN(ms)) throw invalid('ttl', 'must be a number');
  return ms > replicatedLimits.leaseTtlMsMax ? undefined : Math.max(Math.ceil(ms), replicatedLimits.leaseTtlMsMin);
}

/** Reads any number of keys. */
export async function readValues(kv: Kv, keys: readonly string[]): Promise<(string | undefined)[]> {
  const values: (string | undefined)[] = [];
  for (let at = 0; at < keys.length; at += keysPerRead) {
    const entries = await kv.getMany(keys.slice(at, at + keysPerRead));
    values.push(...entries.map((entry) => entry?.value));
  }
  return values;
}

/** The keys with a prefix, which may be empty. */
export const rangeOf = (prefix: string): Range => (prefix === '' ? { all: true } : { prefix });

/** Lists the keys with a prefix, one page at a time. Each page is read when it is needed. */
export async function* keysWith(kv: Kv, prefix: string): AsyncGenerator<readonly string[]> {
  const list: ListKeys<string> = (after, read) => kv.range(rangeAfter(rangeOf(prefix), after), read);
  for await (const { keys } of keyPages(list)) yield keys;
}
