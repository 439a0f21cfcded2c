import { op } from '@coterie/kv';
import { idAt, listPositions, messageKeyAt, messagesOf, revisionAt, trimmedOf, type Position } from './positions.js';
import type { TopicPlace } from './topic-options.js';

const deletesPerTxn = 120;
/** Each publisher costs an update two reads. With more of them, a full listing is cheaper. */
const messagesPerPublisherMin = 200;
/** An update misses a `publishOp` that commits after later ones of its publisher, so a listing follows this many. */
const updatesMax = 10;

/** The messages that a trim has left. With it, the next trim reads only the new ones. */
export interface Retained {
  /** In order. */
  readonly positions: readonly Position[];
  /** The last message of each publisher, by the start of its keys. */
  readonly newest: ReadonlyMap<string, Position>;
  /** How many trims have passed since the last full listing. */
  readonly updates: number;
}

/**
 * Deletes the oldest messages beyond `retention.count`. Several processes may do so at once.
 *
 * @returns undefined if the next trim must list the topic
 */
export async function trim(place: TopicPlace, before: Retained | undefined): Promise<Retained | undefined> {
  const { kv, retention } = place;
  const found = (before && (await updated(place, before))) ?? (await listed(place));
  if (found === undefined) return undefined;
  const excess = found.positions.slice(0, -retention.count);
  const key = trimmedOf(place);
  const deletions: Promise<unknown>[] = [];
  for (let at = 0; at < excess.length; at += deletesPerTxn) {
    const batch = excess.slice(at, at + deletesPerTxn);
    const last = batch.at(-1)!;
    const record = op.txn({
      compare: [kv.cmp.value(key, '>=', last)],
      failure: [kv.op.put(key, last, { ttlMs: retention.ms })],
    });
    deletions.push(kv.txn({ success: [record, ...batch.map((each) => kv.op.delete(messageKeyAt(place, each)))] }));
  }
  await Promise.all(deletions);
  const positions = found.positions.slice(excess.length);
  const isUseful = found.updates < updatesMax && found.newest.size * messagesPerPublisherMin <= positions.length;
  return isUseful ? { ...found, positions } : undefined;
}

async function listed(place: TopicPlace): Promise<Retained | undefined> {
  const { count } = await place.kv.range({ prefix: messagesOf(place) }, { countOnly: true });
  if (count <= place.retention.count) return undefined;
  const { positions } = await listPositions(place, {});
  return { positions, newest: withNewest(place, new Map(), positions), updates: 0 };
}

/**
 * A publisher's keys are adjacent and grow, so new messages are in the gaps after each publisher's last one.
 *
 * @returns undefined if the topic must be listed instead
 */
async function updated(place: TopicPlace, before: Retained): Promise<Retained | undefined> {
  // Other publishers have deleted the messages up to here.
  const trimmed = (await place.kv.get(trimmedOf(place)))?.value ?? '';
  const known = before.positions.filter((position) => position > trimmed);
  if (known.length === 0) return undefined;
  const newest = new Map([...before.newest].filter(([, position]) => position > trimmed));
  const starts = [...newest.keys()].sort();
  const gaps = [undefined, ...starts].map((start, at) => {
    const gt = start && messageKeyAt(place, newest.get(start)!);
    return listPositions(place, {}, { gt, lt: starts[at] });
  });
  // Expiry begins at the oldest message, and a restore removes the newest. Counting lost ones would delete too many.
  const checks = [known[0]!, ...newest.values()].map((position) => exists(place, position));
  const [found, present] = await Promise.all([Promise.all(gaps), Promise.all(checks)]);
  if (present.includes(false)) return undefined;
  const added = found.flatMap(({ positions }) => positions);
  // A late message is found again once its publisher's highest key has been trimmed.
  const positions = known
    .concat(added)
    .sort()
    .filter((position, at, all) => position !== all[at + 1]);
  return { positions, newest: withNewest(place, newest, added), updates: before.updates + 1 };
}

async function exists(place: TopicPlace, position: Position): Promise<boolean> {
  const key = messageKeyAt(place, position);
  const { entries } = await place.kv.range({ gte: key, lte: key }, { keysOnly: true });
  return entries[0]?.modRevision === revisionAt(position);
}

/** Notes the highest key of each publisher. That is not its latest message if a `publishOp` has committed late. */
function withNewest(place: TopicPlace, newest: Map<string, Position>, added: readonly Position[]): Retained['newest'] {
  for (const position of added) {
    const id = idAt(position);
    const start = messagesOf(place) + id.slice(0, id.lastIndexOf('-') + 1);
    const last = newest.get(start);
    if (last === undefined || id > idAt(last)) newest.set(start, position);
  }
  return newest;
}
