import { describe, expect, it, vi } from 'vitest';
import { createTopics } from '../../src/index.js';
import { threeProcesses } from '../world.js';

const bytes = Uint8Array.of(1, 2);
const cyclic = { toJSON: () => ({ 0: 1 }), self: {}, bytes };
cyclic.self = cyclic;

describe.each(['publish', 'publishOp'] as const)('%s', (method) => {
  it.each<[string, unknown, number]>([
    ['a Uint8Array', bytes, 1],
    ['an empty Uint8Array', new Uint8Array(), 1],
    ['a Buffer', Buffer.from('ab'), 1],
    ['a Float64Array', Float64Array.of(NaN), 1],
    ['a nested Uint8Array', { files: [{ body: bytes }] }, 1],
    ['a nested Buffer', [null, { body: Buffer.alloc(0) }], 1],
    ['an ordinary object', { id: 1, tags: ['a'] }, 0],
    ['an object with numeric keys', { 0: 1, 1: 2 }, 0],
    ['the parsed JSON of a Buffer', { type: 'Buffer', data: [1] }, 0],
    ['the JSON text of a Uint8Array', JSON.stringify(bytes), 0],
    ['a cyclic object whose toJSON omits its bytes', cyclic, 0],
  ])('with %s delivers its JSON, and warns $2 times', async (_, data, warnings) => {
    const { kv, clock } = threeProcesses().a;
    const warn = vi.fn();
    const logger = { debug: vi.fn(), info: vi.fn(), warn, error: warn };
    for (const name of ['orders', 'invoices']) {
      const topic = createTopics(kv, { clock, logger }).topic(name);
      await (method === 'publish' ? topic.publish(data) : kv.txn({ success: [topic.publishOp(data)] }));
      await using messages = topic.subscribe({ from: 'earliest' });
      expect((await messages.next()).value.data).toEqual(JSON.parse(JSON.stringify(data)));
    }
    const record = [{ topic: 'orders', remedy: expect.stringContaining('channel') }, expect.stringContaining('object')];
    expect(warn.mock.calls).toEqual(Array(warnings).fill(record));
  });
});
