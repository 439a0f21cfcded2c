import { expect, test } from 'vitest';
import { checkRequest } from '../../src/command/check-request.js';
import type { PutOperation, WriteRequest } from '../../src/command/operation.js';
import { jobKey, jobOrder, levelOf } from '../../src/commands.js';
import { createKv, expireKey, type AnyKv, type KvEngine } from '../../src/index.js';
import { ModelEngine } from '../../src/testing/model-engine.js';

const ttlMs = 60_000;

test("an application's own engine gets only commands that it knows", async () => {
  const model = new ModelEngine();
  const levels: number[] = [];
  const own: KvEngine = {
    write: (request, control) => (levels.push(levelOf(request)), model.write(request, control)),
    get: (request, control) => model.get(request, control),
    range: (request, control) => model.range(request, control),
    iterate: (request) => model.iterate(request),
    watch: (request) => model.watch(request),
    lease: (request, control) => model.lease(request, control),
    leases: () => model.leases(null),
  };
  const kv = createKv(own);
  await kv.put('k', 'v');
  expect([await kv.expire('k', { ttlMs }), (await kv.get('k'))?.value, levels]).toEqual([true, 'v', [1, 1]]);
  model.close();
});

test.each(['object', 'proxy'])(
  "expireKey keeps the value on an application's %s with its own operations",
  async (kind) => {
    const model = new ModelEngine();
    const kv = createKv(model).withEncoding({ value: 'bytes' });
    type Put = Parameters<typeof kv.op.put>;
    const own = {
      cmp: kv.cmp,
      op: { put: (...args: Put) => ({ args }), get: () => undefined },
      get: (key: string) => kv.get(key),
      txn: ({ compare, success }: { compare: []; success: { args: Put }[] }) =>
        kv.txn({ compare, success: success.map(({ args }) => kv.op.put(...args)) }),
      withEncoding: () => own,
    };
    const proxy = new Proxy(kv, { get: (_, name): unknown => Reflect.get(name in own ? own : kv, name) });
    await kv.put('k', Uint8Array.of(7));
    expect(await expireKey((kind === 'proxy' ? proxy : own) as unknown as AnyKv, 'k', { ttlMs })).toBe(true);
    expect([[...(await kv.get('k'))!.value], Number.isFinite(await kv.ttl('k'))]).toEqual([[7], true]);
    model.close();
  },
);

test('a put can keep a value only in a transaction, and not for a new job', () => {
  const key = jobKey({ queue: 'q/', state: 'waiting', order: jobOrder(0), id: 'x', losses: 0 });
  const put: PutOperation = { kind: 'put', key, value: new Uint8Array(0), prev: false, keepValue: true };
  const txn = (each: PutOperation): WriteRequest => ({ kind: 'txn', compare: [], success: [each], failure: [] });
  expect(() => checkRequest(txn(put))).not.toThrow();
  expect(() => checkRequest(put)).toThrow('only in a transaction');
  expect(() => checkRequest(txn({ ...put, enqueue: true }))).toThrow('for a new job');
});
