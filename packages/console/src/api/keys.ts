import { hasCode, invalid } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import { keyAlone, prefixRange, type BinaryKey, type RawEntry } from '@coterie/kv/commands';
import { timeoutSignal } from '@coterie/system';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';
import type { Change, KeyDetail, KeyRow, KeyVersion, Reads } from '../protocol.js';
import { keyTextOf, parseHex, parseKey, valueOf } from './bytes-as-text.js';
import type { ActionRoutes, Call, Input, ReadRoutes } from './call.js';
import { leaseOf } from './leases.js';
import { childrenOf, pageOf } from './listing.js';

const asBytes = { key: 'bytes', value: 'bytes' } as const;
const bytesOf = (key: BinaryKey): Buffer => Buffer.from(key, 'latin1');
/** How long one request of the live watch collects changes. */
const watchMs = 500;

function keyOf(input: Input<{ key: string }>): BinaryKey {
  const key = parseKey('key', input.text('key'));
  if (key === '') throw invalid('key', 'must not be empty');
  return key;
}

/** Whether a key is left out, because it is in a folder of recipes or configuration that the prefix does not select. */
function hiderOf(input: Input<{ hide?: boolean }>, prefix: BinaryKey): (key: BinaryKey) => boolean {
  const hides = input.flag('hide') && !/(?:^|\/)~/.test(prefix);
  return (key) => hides && /(?:^|\/)~(?:recipes|config|config-instances)\//.test(key);
}

export const keyReads: Pick<ReadRoutes, 'keys' | 'key' | 'changes'> = {
  async keys(input, { user }) {
    const prefix = parseKey('prefix', input.text('prefix'));
    const found = await childrenOf(user, prefix, parseKey('from', input.text('from')), limits.pageRows + 1);
    const { items: all, next } = pageOf(found, limits.pageRows);
    const hides = hiderOf(input, prefix);
    const children = all.filter(({ key }) => !hides(key));
    const parent = prefix.lastIndexOf('/') + 1;
    const items: KeyRow[] = [];
    let bytes = 0;
    for (const { key, entry } of children) {
      const wanted = entry !== undefined && bytes < limits.previewReadBytes;
      const value = wanted ? (await user.read(keyAlone(key))).entries[0]?.value : undefined;
      bytes += value?.length ?? 0;
      items.push({
        key: keyTextOf(key),
        name: keyTextOf(key.slice(parent) || key),
        folder: entry === undefined,
        modRevision: entry?.modRevision,
        leased: Boolean(entry?.lease),
        value: value && valueOf(value, limits.previewBytes),
      });
    }
    return { items, next, hidden: children.length < all.length, readable: user.may('read', prefixRange(prefix)) };
  },

  async key(input, call) {
    const key = keyOf(input);
    const { entries, revision } = await call.user.read(keyAlone(key));
    const [entry] = entries;
    const writable = call.user.may('write', keyAlone(key));
    if (entry === undefined) return { writable };
    const [lease, history] = await Promise.all([leaseOf(call, entry.lease), historyOf(call, entry, revision)]);
    const { createRevision } = entry;
    return { writable, entry: { ...versionOf(entry, limits.valueBytes), createRevision, lease, ...history } };
  },

  async changes(input, call) {
    const prefix = parseKey('prefix', input.text('prefix'));
    const { revision } = await call.user.read(prefixRange(prefix), { limit: 1, keysOnly: true });
    if (!input.has('after')) return { changes: [], revision, skipped: false };
    const after = input.integer('after');
    const result = await changesAfter(call, prefix, after, hiderOf(input, prefix));
    // A page that cannot keep up continues at the present.
    return { ...result, revision: result.skipped ? Math.max(revision, result.revision) : result.revision };
  },
};

export const keyActions: Pick<ActionRoutes, 'put' | 'delete'> = {
  async put(input, { user }) {
    const text = input.text('text', limits.putBodyBytes);
    const value = input.flag('hex') ? parseHex('value', text) : Buffer.from(text);
    const ifRevision = input.integer('ifRevision');
    const kv: Kv<Uint8Array, Uint8Array> = user.kv().withEncoding(asBytes);
    const expiry = input.has('ttlMs') ? { ttlMs: input.integer('ttlMs') } : { lease: 'keep' as const };
    const result = await kv.put(bytesOf(keyOf(input)), value, { ifRevision, ...expiry });
    if (!result.ok) throw conflict(ifRevision, result.current?.modRevision);
  },

  async delete(input, { user }) {
    const ifRevision = input.integer('ifRevision');
    const kv: Kv<Uint8Array, Uint8Array> = user.kv().withEncoding(asBytes);
    const result = await kv.delete(bytesOf(keyOf(input)), { ifRevision });
    if (!result.ok) throw conflict(ifRevision, result.current?.modRevision);
  },
};

function conflict(expected: number, current: number | undefined): HttpError {
  if (expected === 0) return new HttpError(409, 'the key already exists, so nothing was written');
  const what = current === undefined ? 'deleted' : `changed at revision ${current}`;
  return new HttpError(409, `the key was ${what} after you opened it, so nothing was written`);
}

function versionOf({ value, version, modRevision }: Omit<RawEntry, 'key' | 'lease'>, bytesMax: number): KeyVersion {
  return { value: valueOf(value, bytesMax), version, modRevision };
}

/** The versions before `latest`, back to the key's creation. The caller has authorized the key. */
async function historyOf(
  { peer, user }: Call,
  latest: RawEntry,
  revision: number,
): Promise<Pick<KeyDetail, 'history' | 'historyEnd'>> {
  const history: KeyVersion[] = [];
  if (latest.version === 1) return { history, historyEnd: 'created' };
  const limit = Math.min(latest.version, limits.historyVersions + 1);
  const options = { ...user.control, consistency: 'serializable', revision, limit } as const;
  let bytes = 0;
  try {
    for await (const event of peer.withEncoding(asBytes).history(bytesOf(latest.key), options)) {
      if (event.type === 'delete' || event.entry.version === latest.version) continue;
      await user.charge(event.entry.value.length);
      history.push(versionOf(event.entry, 10 * limits.previewBytes));
      bytes += event.entry.value.length;
      if (event.entry.version === 1) return { history, historyEnd: 'created' };
      if (history.length === limits.historyVersions || bytes > limits.previewReadBytes)
        return { history, historyEnd: 'limit' };
    }
  } catch (error) {
    ignoreCompaction(error);
  }
  return { history, historyEnd: 'compacted' };
}

function ignoreCompaction(error: unknown): void {
  if (!hasCode(error, 'ERR_COMPACTED')) throw error;
}

/** The caller has authorized the prefix. The watch ends with the request, so any member can serve the next one. */
async function changesAfter(
  { peer, user }: Call,
  prefix: BinaryKey,
  after: number,
  hides: (key: BinaryKey) => boolean,
): Promise<Reads['changes'][1]> {
  const range = prefix === '' ? { all: true as const } : { prefix: bytesOf(prefix) };
  const options = { fromRevision: after + 1, signal: timeoutSignal(watchMs), progress: true };
  const changes: Change[] = [];
  let revision = after;
  try {
    for await (const batch of peer.withEncoding(asBytes).watch(range, options)) {
      ({ revision } = batch);
      for (const event of batch.events) {
        const binary = Buffer.from(event.entry.key).toString('latin1');
        if (hides(binary)) continue;
        if (changes.length === limits.watchChanges) return { changes, revision, skipped: true };
        const key = keyTextOf(binary);
        await user.charge(key.length + (event.type === 'put' ? event.entry.value.length : 0));
        if (event.type === 'delete') changes.push({ revision, key, type: event.reason });
        else changes.push({ revision, key, type: 'put', value: valueOf(event.entry.value, limits.previewBytes) });
      }
    }
  } catch (error) {
    ignoreCompaction(error);
    return { changes, revision, skipped: true };
  }
  return { changes, revision, skipped: false };
}
