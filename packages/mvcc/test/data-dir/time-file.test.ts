import { expect, test } from 'vitest';
import { memoryPorts } from '../../src/data-dir/data-dir-ports.js';
import { DataDir } from '../../src/data-dir/data-dir.js';

const note = { stampMs: 5000, logTimeMs: 9000 };

async function opened(): Promise<DataDir> {
  const dir = new DataDir(memoryPorts());
  await dir.open();
  return dir;
}

test('saved log time is returned only to the cluster that saved it', async () => {
  const dir = await opened();
  dir.noteTime(note, '7');
  expect(dir.notedTime('7')).toEqual(note);
  expect(dir.notedTime('8')).toBeUndefined();
});

test('log time that an earlier release saved without a cluster id is used until the directory is erased', async () => {
  const dir = await opened();
  dir.noteTime(note);
  expect(dir.notedTime('7')).toEqual(note);
  await dir.erase();
  expect(dir.notedTime('7')).toBeUndefined();
});
