import { expect, test } from 'vitest';
import { segmentName, segmentOrdinal } from '../src/history/manifest.js';
import { allChanges } from './fixture.js';
import { Member } from './snapshot-member.js';

/** Makes the matching files impossible to remove, as a virus scanner does on Windows. */
function hold({ world }: Member, pattern: RegExp): () => void {
  world.disk.saboteur = (operation, path) =>
    operation === 'unlink' && pattern.test(path) ? { kind: 'error', code: 'EBUSY' } : undefined;
  return () => (world.disk.saboteur = undefined);
}

const historyFiles = ({ world }: Member): number[] =>
  world.disk.files.readdir('/data/store-1').flatMap((name) => segmentOrdinal(name) ?? []);

function create({ world: { disk } }: Member, path: string): void {
  disk.files.close(disk.files.open(path, 'create'));
}

test('a compacted history file that is busy and cannot be deleted is deleted at a later checkpoint', async () => {
  const member = await new Member(1).start();
  await member.live(30);
  const [oldest] = historyFiles(member);
  const free = hold(member, /\.history$/);
  member.writer.compact(member.writer.revision);
  await member.live(20);
  expect(member.writer.failures).toEqual([]);
  expect(historyFiles(member)).toContain(oldest);

  free();
  await member.live(20);
  expect(historyFiles(member)).not.toContain(oldest);
});

test('undeletable files left by a crash do not prevent a start, and their names are not reused', async () => {
  const member = await new Member(2).start();
  await member.live(30);
  await member.run(member.store.close());
  const next = Math.max(...historyFiles(member)) + 1;
  create(member, `/data/store-1/${segmentName(next)}`);
  create(member, '/data/snapshot-5-1.export');
  member.world.disk.files.mkdir('/data/store-7');
  create(member, `/data/store-7/${segmentName(1)}`);

  const free = hold(member, /\.(history|export)$/);
  await member.start();
  const first = member.writer.revision + 1;
  await member.live(30);
  expect(member.writer.failures).toEqual([]);
  await member.run(member.store.close());

  free();
  await member.start();
  expect(await member.run(allChanges(member.store, first, first + 10))).not.toEqual([]);
  expect(historyFiles(member)).not.toContain(next);
  expect(member.world.disk.paths.filter((path) => /store-7|export/.test(path))).toEqual([]);
});
