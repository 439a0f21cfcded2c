import assert from 'node:assert/strict';
import { randomBytes, randomInt } from 'node:crypto';
import { Writable } from 'node:stream';
import { createLocks, type Peer, type SharedPeer } from 'coterie';
import { inTurn } from '../../growth/growth-case.js';
import type { MemoryTerms } from '../memory-ceiling.js';

type Store = Peer | SharedPeer;

/** Keys with values of one size. */
class Records {
  readonly #text: string;

  constructor(
    readonly prefix: string,
    readonly count: number,
    readonly valueBytes: number,
  ) {
    this.#text = randomBytes(valueBytes / 2).toString('hex');
  }

  key(n = randomInt(this.count)): string {
    return this.prefix + String(n).padStart(26, '0');
  }

  range(length: number): { gte: string; lt: string } {
    const first = randomInt(this.count - length);
    return { gte: this.key(first), lt: this.key(first + length) };
  }

  put(kv: Store, n?: number): Promise<{ revision: number }> {
    return kv.put(this.key(n), this.#text);
  }
}

const small = new Records('small/', 300_000, 256);
const large = new Records('large/', 4_000, 16_384);

/** Writes more than twice the smallest budget. */
export async function fill(kv: Store): Promise<void> {
  for (const records of [large, small]) await inTurn(records.count, (n) => records.put(kv, n), 256);
}

/** One kind of call. It leaves the number of keys unchanged. */
export interface Call {
  readonly perRound: number;
  /** What it adds to the manual's formula. `pendingCalls` is the number of callers. */
  readonly terms: MemoryTerms & { readonly pendingCalls: number };
  readonly run: (kv: Store, n: number) => Promise<unknown>;
}

function call(perRound: number, run: Call['run'], terms: MemoryTerms = {}): Call {
  return { perRound, run, terms: { pendingCalls: 16, ...terms } };
}

function ranges(perRound: number, records: Records, length: number, options = {}): Call {
  const run: Call['run'] = async (kv) => {
    const { entries, count } = await kv.range(records.range(length), options);
    assert.equal(count ?? entries.length, length);
  };
  return call(perRound, run, { callBytes: length * records.valueBytes });
}

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const item of items) assert.ok(item);
}

const manyCallers = { pendingCalls: 256 };

/** Each kind of read and write that reaches LevelDB or the history files. */
export const calls: Readonly<Record<string, Call>> = {
  get: call(30_000, (kv) => kv.get(small.key())),
  'range-empty': call(10_000, (kv) => kv.range({ prefix: `${small.key()}/` })),
  'range-5': ranges(10_000, small, 5),
  'range-100': ranges(3_000, small, 100),
  'range-1000': ranges(400, small, 1_000),
  'range-large': ranges(2_000, large, 8),
  'range-mixed': call(3_000, (kv) => kv.range(small.range(2 ** randomInt(10)))),
  'range-reverse': ranges(3_000, small, 100, { reverse: true }),
  'range-limit': call(3_000, (kv) => kv.range({ gte: small.key() }, { limit: 100 })),
  'range-earlier': call(2_000, async (kv) => {
    const { revision } = await small.put(kv);
    await kv.range(small.range(100), { revision: revision - 1 });
  }),
  count: ranges(3_000, small, 100, { countOnly: true }),
  iterate: call(3_000, (kv) => drain(kv.iterate(small.range(50)))),
  history: call(2_000, (kv) => drain(kv.history(small.key(), { limit: 1 }))),
  watch: call(2_000, async (kv) => {
    for await (const batch of kv.watch(small.range(50), { initial: true })) return batch;
    assert.fail('the watch ended without its initial state');
  }),
  backup: call(1, (kv) => kv.backup(new Writable({ write: (_chunk, _encoding, done) => done() })), {
    pendingCalls: 1,
    longReaders: 1,
  }),
  put: call(30_000, (kv) => small.put(kv), manyCallers),
  'put-large': call(2_000, (kv) => large.put(kv), { callBytes: large.valueBytes }),
  update: call(10_000, (kv, n) => kv.update(small.key(), (old) => `${n}${old}`.slice(0, small.valueBytes))),
  'txn-range': call(2_000, (kv) => kv.txn({ success: [kv.op.range(small.range(50)), kv.op.add('counter', 1)] })),
  'delete-range': call(1_000, async (kv) => {
    const length = 20;
    const first = randomInt(small.count - length);
    await kv.delete({ gte: small.key(first), lt: small.key(first + length) });
    await inTurn(length, (n) => small.put(kv, first + n), length);
  }),
  lock: call(3_000, (kv, n) =>
    createLocks(kv)
      .mutex(`order-${n}`)
      .run(() => undefined),
  ),
};
