import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { readAll } from '../../src/backup/byte-streams.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

test('a chunk that was read is not retained', async () => {
  const chunks: WeakRef<Uint8Array>[] = [];
  async function* source(): AsyncGenerator<Uint8Array> {
    for (let i = 0; i < 100; i++) yield new Uint8Array(16);
  }
  for await (const chunk of readAll(source(), {})) chunks.push(new WeakRef(chunk));
  await setImmediate();
  collectGarbage();
  expect(chunks).toHaveLength(100);
  expect(chunks.filter((chunk) => chunk.deref() !== undefined).length).toBeLessThan(5);
});
