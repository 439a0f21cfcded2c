import { createKv, type Kv } from '@coterie/kv';
import { ModelEngine } from '@coterie/kv/testing';
import { createCounters, createIds } from '@coterie/recipes';
import { describe, expect, it } from 'vitest';
import { failure } from './world.js';

const open = (): Kv => createKv(new ModelEngine());

describe('a counter', () => {
  it('loses no concurrent increment', async () => {
    const kv = open();
    const hits = createCounters(kv).counter('hits');
    expect(await hits.get()).toBe(0);
    await Promise.all(Array.from({ length: 50 }, () => hits.add(2)));
    expect(await hits.add(-1n)).toBe(99);
    expect(await createCounters(kv).counter('hits').get()).toBe(99);
  });

  it('refuses an add beyond min or max', async () => {
    const stock = createCounters(open()).counter('stock');
    await stock.add(5, { max: 5 });
    const error = await failure(stock.add(-6, { min: 0 }));
    expect(error).toMatchObject({ code: 'ERR_CONFLICT', outcome: 'not-applied', retryable: true });
    expect(await stock.get()).toBe(5);
    await stock.add(Number.MAX_SAFE_INTEGER - 5);
    expect((await failure(stock.add(1))).code).toBe('ERR_CONFLICT');
  });

  it('is not created by a refund with a lower bound', async () => {
    const kv = open();
    expect((await failure(createCounters(kv).counter('hits').add(-1, { min: 0 }))).code).toBe('ERR_CONFLICT');
    expect(await kv.add('hits', -1, { min: 0 })).toMatchObject({ ok: false, value: 0 });
    expect([await kv.get('hits'), await kv.get('~recipes/counter/hits')]).toEqual([undefined, undefined]);
  });

  it('fails with ERR_NOT_A_NUMBER if its key holds another value', async () => {
    const kv = open();
    await kv.put('~recipes/counter/hits', 'many');
    const hits = createCounters(kv).counter('hits');
    expect((await failure(hits.get())).code).toBe('ERR_NOT_A_NUMBER');
    expect((await failure(hits.add(1))).code).toBe('ERR_NOT_A_NUMBER');
  });

  it('can be added to in a txn, whose failure branch runs if a bound is exceeded', async () => {
    const kv = open();
    const { counter } = createCounters(kv);
    const open1 = counter('open');
    const txn = () => kv.txn({ success: [open1.addOp(1, { max: 2 })], failure: [kv.op.put('full', 'yes')] });
    const first = await txn();
    expect(first.succeeded && first.results[0].value).toBe(1);
    await txn();
    expect((await txn()).succeeded).toBe(false);
    expect((await kv.get('full'))?.value).toBe('yes');
  });
});

describe('a sequence', () => {
  it('returns consecutive numbers from 1, in commit order', async () => {
    const kv = open();
    const invoice = createCounters(kv).sequence('invoice');
    const numbers = await Promise.all(Array.from({ length: 20 }, () => invoice.next()));
    expect(numbers).toEqual(Array.from({ length: 20 }, (_, i) => i + 1));
  });

  it('consumes a number only if its transaction succeeds', async () => {
    const kv = open();
    const invoice = createCounters(kv).sequence('invoice');
    const book = (id: string) =>
      kv.txn({ compare: [kv.cmp.version(id, '==', 0)], success: [invoice.nextOp(), kv.op.put(id, 'booked')] });
    const numbers: (number | undefined)[] = [];
    for (const id of ['a', 'b', 'a', 'c']) {
      const done = await book(id);
      numbers.push(done.succeeded ? done.results[0].value : undefined);
    }
    expect(numbers).toEqual([1, 2, undefined, 3]);
  });

  it('is independent of a counter with the same name', async () => {
    const kv = open();
    const { counter, sequence } = createCounters(kv);
    await counter('x').add(7);
    expect(await sequence('x').next()).toBe(1);
  });
});

// What was stored must stay within reach.
it('accepts the names that release 0.1.0 accepted', async () => {
  const kv = open();
  const name = 'x'.repeat(2_000);
  await kv.put(`~recipes/counter/${name}`, '7');
  const counters = createCounters(kv);
  expect(await counters.counter(name).add(1)).toBe(8);
  expect(await counters.sequence(name).next()).toBe(1);
  expect((await failure(counters.counter(name).add(1, { mx: 5 } as object))).code).toBe('ERR_INVALID_ARGUMENT');
  const block = createIds(kv).block(name);
  expect(await block.take()).toBe(1);
});
