import { createKv, type KvEngine } from '@coterie/kv';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openStoreEngine } from '../../src/local/open-store.js';

test('a write that overtakes the read of a stale initial watch arrives as a change', async () => {
  const { engine: local } = await openStoreEngine({ dir: ':memory:' });
  onTestFinished(async () => {
    await local.close();
  });
  const engine: KvEngine = local;
  const kv = createKv(engine);
  await kv.put('earlier', 'v');
  // The member's copy is behind, and its read is answered only after the write.
  vi.spyOn(engine, 'watch').mockReturnValueOnce({
    next: async () => [{ kind: 'opened', revision: 0, events: [] }],
    close: () => undefined,
  });
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  const range = engine.range.bind(engine);
  vi.spyOn(engine, 'range').mockImplementationOnce((...args) => released.then(() => range(...args)));

  const watch = kv.watch({ anyOf: ['earlier', 'later'] }, { initial: true });
  await kv.put('later', 'v');
  release();
  const seen: string[] = [];
  for await (const { kind, events } of watch) {
    seen.push(...events.map(({ entry }) => `${kind} ${entry.key}`));
    if (seen.length === 2) break;
  }
  expect(seen).toEqual(['initial earlier', 'change later']);
});
