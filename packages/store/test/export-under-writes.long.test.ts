import { join } from 'node:path';
import { SeededRandom } from '@coterie/raft/testing';
import { nodeBackgroundFiles, nodeFileSystem, type BackgroundFiles } from '@coterie/wal';
import { expect, test } from 'vitest';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { openLevelStore } from '../src/open-level-store.js';
import type { Store } from '../src/store.js';
import { everSplit } from './ever-split.js';
import { Writer } from './fixture.js';
import { conf } from './snapshot-member.js';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';

const root = temporaryDirectory();
const valueBytes = 20_000;
const keyCount = 2_000;

function open(name: string, background: BackgroundFiles): Promise<Store> {
  const [files, ordered] = [nodeFileSystem, classicOrderedStores];
  return openLevelStore({ directory: join(root, name), files, background, ordered, defer: setImmediate });
}

/** Real files, except that each write of an export waits for `step` until `resume`. */
function steppedExports(): { readonly files: BackgroundFiles; step(): void; resume(): void } {
  const exported = new Set<unknown>();
  let waiting: (() => void)[] = [];
  let paused = true;
  const step = (): void => {
    const due = waiting;
    waiting = [];
    for (const write of due) write();
  };
  const files: BackgroundFiles = {
    ...nodeBackgroundFiles,
    open: (path, mode, done) =>
      nodeBackgroundFiles.open(path, mode, (error, file) => {
        if (path.endsWith('.export')) exported.add(file);
        done(error, file);
      }),
    write: (file, ...rest) => {
      if (paused && exported.has(file)) waiting.push(() => nodeBackgroundFiles.write(file, ...rest));
      else nodeBackgroundFiles.write(file, ...rest);
    },
  };
  const resume = (): void => {
    paused = false;
    step();
  };
  return { files, step, resume };
}

test('a snapshot stays intact through 500 MB of overwrites and compactions', { timeout: 900_000 }, async () => {
  const exports = steppedExports();
  const writer = new Writer(await open('sender', exports.files));
  const { store } = writer;
  const random = new SeededRandom(320);
  const checkpoint = async (): Promise<void> => {
    writer.compact(writer.revision);
    store.logDurable(writer.index);
    await store.checkpointNow();
  };
  for (let at = 0; at < keyCount; at++) writer.apply([[`key-${at}`, new Uint8Array(valueBytes).fill(at)]]);
  await checkpoint();
  const hash = await store.contentHash();

  const opening = store.openSnapshot();
  for (let round = 1; round <= 50; round++) {
    for (let written = 0; written < 10_000_000; written += valueBytes)
      writer.apply([[`key-${random.nextInt(keyCount)}`, new Uint8Array(valueBytes).fill(round)]]);
    for (let deleted = 0; deleted < 50; deleted++) writer.apply([[`key-${random.nextInt(keyCount)}`, undefined]]);
    if (round % 2 === 0) exports.step();
    await checkpoint();
  }
  exports.resume();
  const { meta, source } = await opening;

  const receiver = await open('receiver', nodeBackgroundFiles);
  const sink = await receiver.receiveSnapshot({ ...meta, conf });
  for (let at = 0; at < source.size; at += 1_000_000) await sink.write(await source.read(at, 1_000_000));
  await sink.commit();
  receiver.installSnapshot({ ...meta, conf });
  await source.close();
  expect(await receiver.contentHash()).toEqual(hash);
  expect((await store.contentHash()).keys).toBe(writer.state().keys);
  await Promise.all([store.close(), receiver.close()]);
  expect(writer.failures).toEqual([]);
  const { keys, compactions } = everSplit(join(root, 'sender', 'store-1', 'kv'));
  expect(keys).toEqual([]);
  expect(compactions).toBeGreaterThan(5);
});
