import { isTypedArray } from 'node:util/types';
import { warn } from '../kernel/report.js';
import { placeIn } from '../kernel/unfenced.js';
import type { TopicPlace } from './topic-options.js';

const warnedStores = new WeakSet<object>();

/** How JSON begins a typed array that has elements, and a `Buffer`. Within a string, the quotes would be escaped. */
const binaryJson = /\{"(?:0":[-\dn]|type":"Buffer")/;

/**
 * Warns once for each store that a message has binary data, which its subscribers receive as a plain object.
 *
 * @param text the JSON of `data`. Searching it spares ordinary messages a walk through their values.
 */
export function warnOfBinaryData({ kv, logger, name }: TopicPlace, data: unknown, text: string): void {
  if (typeof data !== 'object' || !(isTypedArray(data) || binaryJson.test(text))) return;
  const { store } = placeIn(kv);
  if (warnedStores.has(store) || !hasTypedArray(data)) return;
  warnedStores.add(store);
  warn(
    logger,
    { topic: name, remedy: 'Encode it as base64, or use a channel, which carries bytes but stores nothing' },
    'a message has a Buffer or another typed array, which subscribers receive as a plain object, because topics carry JSON',
  );
}

/** Calls no getter and no `toJSON`. It visits only what JSON has visited, so it meets no cycle. */
function hasTypedArray(data: unknown): boolean {
  for (const pending = [data]; pending.length > 0;) {
    const value = pending.pop();
    if (typeof value !== 'object' || value === null) continue;
    if (isTypedArray(value)) return true;
    if (typeof (value as { readonly toJSON?: unknown }).toJSON === 'function') continue;
    if (Array.isArray(value)) for (const element of value) pending.push(element);
    else for (const key of Object.keys(value)) pending.push(Object.getOwnPropertyDescriptor(value, key)?.value);
  }
  return false;
}
