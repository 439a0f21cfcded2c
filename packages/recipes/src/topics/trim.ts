import { op } from '@coterie/kv';
import { listPositions, messageKeyAt, messagesOf, trimmedOf } from './positions.js';
import type { TopicPlace } from './topic-options.js';

const deletesPerTxn = 120;

/**
 * Deletes the oldest messages beyond `retention.count`. Several processes may do so at once.
 *
 * It lists the whole topic, because a `publishOp` that commits late can add a key between any two others.
 */
export async function trim(place: TopicPlace): Promise<void> {
  const { kv, retention } = place;
  const { count } = await kv.range({ prefix: messagesOf(place) }, { countOnly: true });
  if (count <= retention.count) return;
  const excess = (await listPositions(place, {})).positions.slice(0, -retention.count);
  const key = trimmedOf(place);
  const deletions: Promise<unknown>[] = [];
  for (let at = 0; at < excess.length; at += deletesPerTxn) {
    const batch = excess.slice(at, at + deletesPerTxn);
    const last = batch.at(-1)!;
    const record = op.txn({
      compare: [kv.cmp.value(key, '>=', last)],
      failure: [kv.op.put(key, last, { ttlMs: retention.ms })],
    });
    // If the previous batch has failed, this one would leave a hole in a replay.
    const compare = at === 0 ? [] : [kv.cmp.version(messageKeyAt(place, excess[at - 1]!), '==', 0)];
    const success = [record, ...batch.map((each) => kv.op.delete(messageKeyAt(place, each)))];
    deletions.push(kv.txn({ compare, success }));
  }
  await Promise.all(deletions);
}
