import { expect, it } from 'vitest';
import { op, type Kv } from '../../src/index.js';
import { Site } from './handles.js';

const writes: Record<string, (kv: Kv) => Promise<unknown>> = {
  put: (kv) => kv.put('k', '1'),
  'put with a TTL': (kv) => kv.put('k', '1', { ttlMs: 60_000 }),
  add: (kv) => kv.add('k', 1),
  delete: (kv) => kv.delete('k'),
  txn: (kv) => kv.txn({ success: [kv.op.put('k', '2')] }),
  'nested txn': (kv) => kv.txn({ success: [op.txn({ success: [kv.op.put('k', '2')] })] }),
  update: (kv) => kv.update('k', () => '3'),
};

// Both are a few microtasks behind apply, so saving one on the write's path reverses them.
it.each(['peer', 'shared host'] as const)("an idle watch of a %s receives a write's change first", async (kind) => {
  await using site = await Site.of(1);
  const kv = await site.open(kind);
  await kv.put('k', '0');
  const watch = kv.watch('k');
  await watch.ready;
  let seen = 0;
  const watching = (async () => {
    for await (const { revision } of watch) seen = revision;
  })();
  for (const [name, write] of Object.entries(writes)) {
    // Through a port, the watch first has to ask for its next change.
    await kv.range({ prefix: 'k' });
    const { revision } = (await write(kv)) as { revision: number };
    expect(seen, name).toBe(revision);
  }
  await watch.close();
  await watching;
});
