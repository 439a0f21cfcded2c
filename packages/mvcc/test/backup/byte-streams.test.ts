import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { readAll, withSink } from '../../src/backup/byte-streams.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

test('readAll does not retain the chunks that it has yielded', async () => {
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

test('a sink that is not a stream must have write, end and on methods, but need not emit events', async () => {
  const sink = { write: (_: unknown, done: () => void) => done(), end: (done: () => void) => done() };
  const fill = (to: object): Promise<unknown> =>
    withSink(to as never, (writer) => writer.write(new Uint8Array(1)).then(() => writer.end()));
  await expect(fill(sink)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
  await expect(fill({ ...sink, on: () => undefined })).resolves.toBeUndefined();
  const write = (_: unknown, done: (error: Error) => void): void => done(new Error('full'));
  await expect(fill({ ...sink, on: () => undefined, write })).rejects.toThrow('full');
});
