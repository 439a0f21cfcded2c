import { deepStrictEqual } from 'node:assert';
import { setImmediate as turn } from 'node:timers/promises';
import { serialize } from 'node:v8';
import { MessageChannel } from 'node:worker_threads';
import { afterEach, describe, expect, it } from 'vitest';
import type { RawEntry } from '../../src/command/operation.js';
import { ofParts, packEntries } from '../../src/engine/answer-parts.js';
import { connectEngine, type EngineConnection } from '../../src/engine/connect-engine.js';
import type { KvEngine } from '../../src/engine/engine.js';
import { serveEngine } from '../../src/engine/serve-engine.js';
import { ModelEngine } from '../../src/testing/model-engine.js';

const ends: (() => void)[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end();
});

describe('a large answer', () => {
  const entry = (at: number): RawEntry => ({
    key: `k/${String(at).padStart(4, '0')}`,
    value: new Uint8Array(10_000).fill(at),
    createRevision: 1,
    modRevision: at,
    version: 1,
    lease: 0,
  });
  const entries = Array.from({ length: 1_000 }, (_, at) => entry(at));
  const request = { range: { start: '' }, limit: 0, reverse: false, keysOnly: false, countOnly: false } as const;
  const ask = { ...request, consistency: 'linearizable' } as const;

  class LargeEngine extends ModelEngine {
    override range(): ReturnType<KvEngine['range']> {
      return Promise.resolve({ revision: 7, entries, more: true });
    }
  }

  /** @param onMessage receives the size of each message to the caller */
  function joinSmall(onMessage: (bytes: number) => void): EngineConnection<KvEngine> {
    const { port1, port2 } = new MessageChannel();
    const post = port1.postMessage.bind(port1);
    port1.postMessage = (message: unknown) => {
      onMessage(serialize(message).length);
      post(message);
    };
    serveEngine(new LargeEngine(), port1);
    const connection = connectEngine(port2);
    ends.push(() => connection.close());
    return connection;
  }

  it('crosses the port in parts of limited size, and is reassembled', async () => {
    const sizes: number[] = [];
    const { engine } = joinSmall((bytes) => sizes.push(bytes));
    // `toEqual` compares the 10 MB byte by byte in JavaScript, which takes many seconds.
    deepStrictEqual(await engine.range(ask, {}), { revision: 7, entries, more: true });
    expect(sizes.length).toBeGreaterThan(30);
    expect(Math.max(...sizes)).toBeLessThan(300_000);
  });

  it('has packed entries only for a caller that asks for them', async () => {
    const { port1, port2 } = new MessageChannel();
    serveEngine(new LargeEngine(), port1);
    ends.push(() => port2.close());
    const firstPart = (id: number, packed?: true): Promise<unknown> =>
      new Promise((resolve) => {
        port2.on('message', (part: { id: number; entries: unknown }) => part.id === id && resolve(part.entries));
        port2.postMessage({ kind: 'call', id, method: 'range', request: ask, packed });
      });
    expect(await firstPart(1)).toBeInstanceOf(Array);
    expect(await firstPart(2, true)).toBeInstanceOf(Uint8Array);
  });

  it('keeps binary keys, empty values and large numbers when it is packed', () => {
    const numbers = { createRevision: 2 ** 40, modRevision: 2 ** 53 - 1, version: 3, lease: 2 ** 50 };
    const two = [
      { key: '\0\xff', value: new Uint8Array(), ...numbers },
      { key: 'k', value: Uint8Array.of(1, 2), ...numbers },
    ];
    const packed = packEntries(two);
    expect(ofParts([packed], { more: false, entries: two })).toEqual({ more: false, entries: [...two, ...two] });
    expect(() => ofParts([], { entries: packed.subarray(0, -1) })).toThrow(RangeError);
  });

  it('stops being sent when its call is aborted or its port closes', async () => {
    const abort = new AbortController();
    let count = 0;
    const { engine, close } = joinSmall(() => ++count === 3 && abort.abort());
    await expect(engine.range(ask, { signal: abort.signal })).rejects.toMatchObject({ code: 'ERR_ABORTED' });
    const again = engine.range(ask, {});
    await turn();
    close();
    await expect(again).rejects.toMatchObject({ code: 'ERR_CLOSED' });
    const before = count;
    for (let turns = 0; turns < 20; turns++) await turn();
    expect(count - before).toBeLessThan(5);
  });
});
