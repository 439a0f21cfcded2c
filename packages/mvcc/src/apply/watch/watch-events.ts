import type { RawBatch, RawEvent, WatchRequest } from '@coterie/kv';
import type { KeyEvent } from '@coterie/store';
import { rawEntry } from '../txn/record.js';

/** What an event or a batch costs a watch besides keys and values. */
const overheadBytes = 64;

/** Whether a change passes a watch's `only` filter. */
export function passes(event: KeyEvent, only: WatchRequest['only']): boolean {
  return only === undefined || (event.after === undefined ? 'delete' : 'put') === only;
}

export function watchEvent({ key, after, before, reason }: KeyEvent, revision: number, withPrev: boolean): RawEvent {
  const prev = withPrev && before !== undefined ? { prev: rawEntry(key, before) } : undefined;
  if (after !== undefined) return { type: 'put', entry: rawEntry(key, after), ...prev };
  return { type: 'delete', key, modRevision: revision, ...prev, reason: reason ?? 'deleted' };
}

/** The size of a batch, as counted against `watchBytes`. */
export function batchBytes(batch: RawBatch): number {
  let bytes = overheadBytes;
  for (const event of batch.events) {
    const entry = event.type === 'put' ? event.entry.key.length + event.entry.value.length : event.key.length;
    bytes += overheadBytes + entry + (event.prev === undefined ? 0 : event.prev.key.length + event.prev.value.length);
  }
  return bytes;
}
