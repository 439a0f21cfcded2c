import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openStore, type KvStore } from '../../src/index.js';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

let store: KvStore;
beforeEach(async () => {
  store = await openStore({ dir: ':memory:', limits: { iterators: 3, watches: 3 } });
});
afterEach(() => store.close());

/** Three pages and a bit. */
const keys = Array.from({ length: 9 }, (_, at) => `k${at}`);
const fill = async (mark: string): Promise<void> => {
  for (const key of keys) await store.put(key, mark + 'v'.repeat(100_000));
};

const rest = async (iteration: ReturnType<KvStore['iterate']>): Promise<string[]> => {
  const seen: string[] = [];
  for await (const { key } of iteration) seen.push(key);
  return seen;
};

describe('abandoned iterations', () => {
  it('do not prevent new iterations from starting', async () => {
    await store.put('queue/1', 'job');
    for (let times = 0; times < 50; times++) {
      const { value } = await store.iterate({ prefix: 'queue/' }).next();
      expect(value).toMatchObject({ key: 'queue/1', value: 'job' });
    }
    for (let times = 0; times < 50; times++) {
      for await (const { key } of store.iterate({ prefix: 'queue/' })) {
        expect(key).toBe('queue/1');
        break;
      }
    }
  });

  it.each([false, true])(
    'resume at their original revision after their view is evicted (reverse: %s)',
    async (reverse) => {
      await fill('old');
      const slow = store.iterate({ all: true }, { reverse });
      const seen = [(await slow.next()).value];
      await fill('new');
      await store.delete('k8');
      await store.put('k55', 'new');
      for (let times = 0; times < 10; times++) await store.iterate({ all: true }).next();
      for await (const entry of slow) seen.push(entry);
      expect(seen.map((entry) => entry?.key)).toEqual(reverse ? [...keys].reverse() : keys);
      expect(new Set(seen.map((entry) => entry?.value.slice(0, 3)))).toEqual(new Set(['old']));
    },
  );

  it('fail after a compaction only if newer iterations have evicted their view', async () => {
    await fill('old');
    const [gone, kept] = [store.iterate({ all: true }), store.iterate({ all: true })];
    await gone.next();
    await kept.next();
    await fill('new');
    for (let times = 0; times < 2; times++) await store.iterate({ all: true }).next();
    const { revision } = await store.put('k', 'v');
    await store.compact(revision);
    await expect(rest(gone)).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
    expect(await rest(kept)).toEqual(keys.slice(1));
  });

  it('fail with ERR_CLOSED instead of ending normally when the store closes', async () => {
    await fill('old');
    const slow = store.iterate({ all: true });
    await slow.next();
    for (let times = 0; times < 10; times++) await store.iterate({ all: true }).next();
    await store.close();
    await expect(rest(slow)).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  });
});

/** Collects garbage, and waits for the finalizers to run. */
const afterCollection = async (): Promise<void> => {
  for (let times = 0; times < 5; times++) {
    collect();
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
};

describe('abandoned watches', () => {
  const first = async (): Promise<unknown> => {
    const next = store.watch('k', { initial: true }).next();
    return (await next).value;
  };

  it('stop counting toward the limit on watches once they are garbage collected', async () => {
    await store.put('k', 'v');
    for (let times = 0; times < 12; times++) {
      expect(await first()).toMatchObject({ kind: 'initial' });
      if (times % 3 === 2) await afterCollection();
    }
  });

  it('survive garbage collection while a caller holds only a pending promise', async () => {
    const next = store.watch('k').next();
    const { ready } = store.watch('k');
    await afterCollection();
    await store.put('k', 'v');
    expect((await next).value).toMatchObject({ kind: 'change', events: [{ entry: { value: 'v' } }] });
    expect(await ready).toMatchObject({ revision: expect.any(Number) as number });
  });
});

describe('a watch that was ended by its signal', () => {
  it('is garbage collected, even if the abort reason refers to it', async () => {
    const watchAndAbort = async (): Promise<WeakRef<object>> => {
      const abort = new AbortController();
      const watch = store.watch('k', { signal: abort.signal });
      await watch.ready;
      // The default reason does this too: its stack trace retains the objects whose methods called abort().
      abort.abort({ watch });
      return new WeakRef(watch);
    };
    const watch = await watchAndAbort();
    await afterCollection();
    expect(watch.deref()).toBeUndefined();
  });
});

describe('an iteration that was aborted and never resumed', () => {
  it('is garbage collected, even if the abort reason refers to it', async () => {
    await fill('old');
    const beginAndAbort = async (): Promise<WeakRef<object>> => {
      const abort = new AbortController();
      const iteration = store.iterate({ all: true }, { signal: abort.signal });
      await iteration.next();
      abort.abort({ iteration });
      return new WeakRef(iteration);
    };
    const iteration = await beginAndAbort();
    await afterCollection();
    expect(iteration.deref()).toBeUndefined();
  });
});
