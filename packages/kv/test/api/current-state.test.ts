import { setTimeout as sleep } from 'node:timers/promises';
import { CoterieError } from '@coterie/errors';
import { describe, expect, test } from 'vitest';
import { createKv } from '../../src/api/create-kv.js';
import type { RawEntry } from '../../src/command/operation.js';
import type { EngineStream, IterateRequest, RawBatch, WatchRequest } from '../../src/engine/engine.js';
import { ModelEngine } from '../../src/testing/model-engine.js';

const keys = ['a1', 'a2', 'a3', 'c1', 'c2', 'c3'];
/** Each of the two ranges has two pages and an end. */
const steps = [0, 1, 2, 3, 4, 5];

/** Its first watch opens on an old copy, so the initial state is read by iterating. Two pulls in a row fail. */
class LaggingEngine extends ModelEngine {
  pulls = 0;
  openIterations = 0;
  #isBehind = true;
  readonly #step: number;
  readonly #error: CoterieError;

  constructor(step: number, error: CoterieError) {
    super({ pageItems: 2 });
    this.#step = step;
    this.#error = error;
  }

  override watch(request: WatchRequest): EngineStream<RawBatch> {
    if (!this.#isBehind) return super.watch(request);
    this.#isBehind = false;
    return { next: () => Promise.resolve([{ kind: 'opened', revision: 1, events: [] }]), close: () => undefined };
  }

  override iterate(request: IterateRequest): EngineStream<RawEntry> {
    const stream = super.iterate(request);
    this.openIterations++;
    return {
      next: () => ([0, 1].includes(this.pulls++ - this.#step) ? Promise.reject(this.#error) : stream.next()),
      close: () => {
        this.openIterations--;
        stream.close();
      },
    };
  }
}

async function watchWithFault(step: number, code: 'ERR_NO_LEADER' | 'ERR_TIMEOUT' | 'ERR_OVERLOADED' | 'ERR_STORAGE') {
  const engine = new LaggingEngine(step, new CoterieError(code, { message: 'injected' }));
  const kv = createKv(engine);
  for (const key of keys) await kv.put(key, 'v');
  const watch = kv.watch({ anyOf: [{ prefix: 'a' }, { prefix: 'c' }] }, { initial: true });
  await Promise.all([kv.delete('c3'), watch.ready]);
  return { engine, watch };
}

describe.concurrent('an initial state that is read at a past revision', () => {
  const codes = ['ERR_NO_LEADER', 'ERR_TIMEOUT', 'ERR_OVERLOADED'] as const;

  test.for(codes.flatMap((code) => steps.map((step) => ({ code, step }))))(
    'has each key once after $code at step $step',
    async ({ code, step }) => {
      const { engine, watch } = await watchWithFault(step, code);
      const seen: string[] = [];
      for await (const { kind, events } of watch) {
        seen.push(...(kind === 'initial' ? events.map(({ entry }) => entry.key) : [kind]));
        if (kind === 'change') break;
      }
      expect(seen).toEqual([...keys, 'synced', 'change']);
      expect([engine.pulls, engine.openIterations]).toEqual([steps.length + 2, 0]);
    },
  );

  test('fails on any other error', async () => {
    const { watch } = await watchWithFault(0, 'ERR_STORAGE');
    await expect(watch.next()).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  });

  test('is not read again after close', async () => {
    const { engine, watch } = await watchWithFault(0, 'ERR_TIMEOUT');
    const pending = watch.next();
    await sleep(0);
    await watch.close();
    expect((await pending).done).toBe(true);
    await sleep(150);
    expect([engine.pulls, engine.openIterations]).toEqual([1, 0]);
  });
});
