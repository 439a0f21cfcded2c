import type { RawBatch, RawEvent } from '@coterie/kv';
import type { LongResponse } from '../wire/codec.js';
import { keyBytes, keyValueOf, sizeOf, type KeyValue } from '../wire/messages.js';

interface Event {
  readonly type?: number;
  readonly kv: KeyValue;
  readonly prev_kv: KeyValue | undefined;
}

/** Well below the 4 MiB that gRPC clients accept by default. */
const responseBytes = 1 << 20;
/** A larger response is encoded and written in runs. Over JSON, it then has several HTTP chunks. */
const wholeBytesMax = 4 << 20;
const deleteType = 1;

function bytesOf(event: RawEvent): number {
  const own = event.type === 'put' ? sizeOf(event.entry) : event.key.length + 32;
  return own + (event.prev === undefined ? 0 : sizeOf(event.prev));
}

/** Watches of the same keys share their batches, so each is measured once. */
const sizes = new WeakMap<RawBatch, number>();

export function batchBytes(batch: RawBatch): number {
  const bytes = sizes.get(batch) ?? batch.events.reduce((sum, event) => sum + bytesOf(event), 0);
  if (batch.events.length > 1) sizes.set(batch, bytes);
  return bytes;
}

/** Splits items into runs of about `responseBytes`. A run has at least one item. */
function* runsOf<T>(items: readonly T[], size: (item: T) => number): Generator<readonly T[], void> {
  let [start, bytes] = [0, 0];
  for (const [at, item] of items.entries()) {
    const more = size(item);
    if (at > start && bytes + more > responseBytes) {
      yield items.slice(start, at);
      [start, bytes] = [at, 0];
    }
    bytes += more;
  }
  if (start < items.length) yield items.slice(start);
}

/** Groups revisions into responses. A revision is never split. */
export const groupsOf = (batches: readonly RawBatch[]): Iterable<readonly RawBatch[]> => runsOf(batches, batchBytes);

export const groupBytes = (group: readonly RawBatch[]): number =>
  group.reduce((sum, each) => sum + batchBytes(each), 0);

/**
 * The `events` and `fragment` fields of a group's responses. There is one response unless the client asked for
 * fragments.
 */
export function* fragmentsOf(batches: readonly RawBatch[], fragment: boolean): Generator<object, void> {
  const events = batches.flatMap((batch) => batch.events);
  const whole = !fragment && groupBytes(batches) <= wholeBytesMax;
  const parts = whole ? [events] : [...runsOf(events, bytesOf)];
  if (whole || fragment)
    for (const [at, part] of parts.entries()) yield { events: part.map(eventOf), fragment: at < parts.length - 1 };
  else
    yield {
      *runs() {
        for (const part of parts) yield part.map(eventOf);
      },
    } satisfies LongResponse;
}

function eventOf(event: RawEvent): Event {
  const prev_kv = event.prev && keyValueOf(event.prev);
  if (event.type === 'put') return { kv: keyValueOf(event.entry), prev_kv };
  return { type: deleteType, kv: { key: keyBytes(event.key), mod_revision: event.modRevision }, prev_kv };
}
