// Generates batches of calls that are not awaited, and runs them through several views of one handle.
import { setImmediate, setTimeout } from 'node:timers/promises';
import type { AnyKv } from '@coterie/kv';
import { SeededRandom } from '@coterie/raft/testing';
import { createLocks, type CallOptions, type CoterieError, type Kv, type Lease } from '../../src/index.js';
import { inHours, keys, numberIn, readingWrites, reads, singleWrites, type State, type View } from './calls.js';
import { faultOf, type Made } from './check.js';

/** A handle, and what can happen to it. */
export interface World extends AsyncDisposable {
  /** `recover` may replace it. */
  readonly kv: Kv;
  /** Starts a fault in the middle of a batch. */
  disturb?(random: SeededRandom): Promise<unknown>;
  /** Ends the fault, once the batch's calls have ended. */
  recover?(): Promise<unknown>;
}

const makers = { ...singleWrites, ...readingWrites, ...reads };
type Name = keyof typeof makers;
const namesOf = (calls: object): Name[] => Object.keys(calls) as Name[];
const mixes: readonly Name[][] = [
  [...namesOf(singleWrites), ...namesOf(reads)],
  [...namesOf(makers), ...namesOf(singleWrites), ...namesOf(readingWrites)],
  ['put', 'add', 'get', 'update', 'update', 'expire', 'expire'],
  ['clear', 'txn', 'put', 'range', 'update', 'expire'],
  // Consecutive expires share writes.
  ['expire', 'expire', 'expire', 'expire', 'expire', 'put', 'ttl'],
  ['txn', 'getAndLease', 'get', 'update'],
  // Writes that are sent before the first update or expire take a shorter path.
  ['clear', 'clear', 'put', 'update'],
];
const pauses = [() => Promise.resolve(), () => setImmediate(), () => setTimeout(1)];
const givenUp = ['ERR_ABORTED', 'ERR_TIMEOUT', 'ERR_NO_LEADER'];
const disturbed = [...givenUp, 'ERR_CLOSED', 'ERR_LOCK_LOST', 'ERR_SESSION_EXPIRED'];

/**
 * Runs batches, and returns a line for each wrong one.
 *
 * @param faultEvery one in this many batches meets a fault of the world
 */
export async function wrongBatches(world: World, seed: number, count: number, faultEvery = 10): Promise<string[]> {
  const wrong: string[] = [];
  for (let number = 0; number < count; number++) {
    const hasFault = world.disturb !== undefined && number % faultEvery === faultEvery - 1;
    const fault = await runBatch(world, new SeededRandom(seed + number), `${number}/`, hasFault);
    if (fault !== undefined) wrong.push(`seed ${seed}, batch ${number}: ${fault}`);
  }
  return wrong;
}

async function runBatch(world: World, random: SeededRandom, prefix: string, hasFault: boolean) {
  const first: State = new Map(
    keys.filter(() => random.nextInt(2) > 0).map((key) => [key, { value: 7, hours: Infinity }]),
  );
  const [lease] = await Promise.all([
    world.kv.lease({ ttlMs: 3_600_000, keepAlive: false }),
    ...[...first.keys()].map((key) => world.kv.put(prefix + key, '7')),
  ]);
  // A close would wait for the lock's holder, and so would not meet the calls.
  const locks = hasFault && random.nextInt(2) > 0 ? undefined : createLocks(world.kv, { ttlMs: 60_000 });
  const lock = await locks?.mutex(prefix).acquire();
  const views = viewsOf(world.kv, lock?.kv, prefix, lease);
  const batch = await makeCalls(views, random, hasFault ? () => world.disturb!(random) : undefined);
  // After a fault, the lock may be gone with its handle.
  await Promise.allSettled([lock?.release()]);
  if (hasFault) await world.recover?.();
  const failed = batch.find(({ error }) => error && !(hasFault ? disturbed : givenUp).includes(error.code));
  const fault = failed?.error?.stack ?? faultOf(batch, first, await stateOf(world.kv.namespace(prefix)));
  return fault && `${fault}, in ${batch.map(described).join(' ')}`;
}

function viewsOf(kv: Kv, fenced: AnyKv | undefined, prefix: string, lease: Lease): View[] {
  const nested = kv.namespace(prefix.slice(0, 1)).namespace(prefix.slice(1));
  const plain = [kv.namespace(prefix), nested, ...(fenced ? [fenced.namespace(prefix)] : [])] as View['kv'][];
  return plain.flatMap((each): View[] => [
    { kv: each, lease, key: String, value: String },
    { kv: each.withEncoding({ key: 'bytes', value: 'json' }), lease, key: (name) => Buffer.from(name), value: Number },
  ]);
}

async function makeCalls(views: View[], random: SeededRandom, disturb?: () => Promise<unknown>): Promise<Made[]> {
  const mix = random.pick(mixes);
  const size = 3 + random.nextInt(12);
  const faultAt = random.nextInt(size);
  const batch: Made[] = [];
  const pending: Promise<unknown>[] = [];
  const aborts: AbortController[] = [];
  for (let run = 0; batch.length < size;) {
    const name = random.pick(batch.length < size - 1 ? mix : namesOf(reads));
    const call = makers[name](random.pick([...keys, 'a', 'a']), random);
    const made: Made = { name, call, run, after: new Set(batch.filter(({ answer }) => answer !== undefined)) };
    const sent = call.send(random.pick(views), limitsOf(random, aborts));
    pending.push(
      sent.then(
        (answer) => (made.answer = answer),
        (error: unknown) => (made.error = error as CoterieError),
      ),
    );
    if (disturb !== undefined && batch.length === faultAt) pending.push(disturb());
    batch.push(made);
    if (random.nextInt(2) === 0) aborts.pop()?.abort();
    if (random.nextInt(4) > 0) continue;
    run++;
    await random.pick(pauses)();
  }
  // Within a run, the revocation would wait for held writes anyway.
  await Promise.resolve();
  await Promise.all([...pending, Promise.allSettled([views[0]!.lease.revoke()])]);
  return batch;
}

function limitsOf(random: SeededRandom, aborts: AbortController[]): CallOptions {
  const choice = random.nextInt(30);
  if (choice === 0) return { timeoutMs: 1 + random.nextInt(4) };
  if (choice > 1) return {};
  aborts.push(new AbortController());
  return { signal: aborts.at(-1)!.signal };
}

async function stateOf(kv: Kv): Promise<State> {
  // A write that was given up applies before this one, or never.
  await kv.txn({});
  const state: State = new Map();
  const read = async (key: string): Promise<void> => {
    const [entry, ttlMs] = await Promise.all([kv.get(key), kv.ttl(key)]);
    if (entry !== undefined) state.set(key, { value: numberIn(entry)!, hours: inHours(ttlMs)! });
  };
  await Promise.all(keys.map(read));
  return state;
}

/** A semicolon ends a synchronous run. */
function described({ name, call, run, error }: Made, at: number, batch: readonly Made[]): string {
  const failure = error === undefined ? '' : `[${error.code} ${error.outcome}]`;
  const named = 'written' in call ? call.written : call.shown;
  return `${name}(${named.join()})${failure}${batch[at + 1]?.run === run ? '' : ';'}`;
}
