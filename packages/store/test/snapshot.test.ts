import { expect, test } from 'vitest';
import { blockHeadBytes, decodeBlock } from '../src/snapshot/snapshot-format.js';
import type { StoreState } from '../src/types.js';
import { allChanges, settled, tinyLimits, bytes } from './fixture.js';
import { Member, conf, open, readAll, receive, send, sender, transfer } from './snapshot-member.js';
import { showChanges } from './naive-model.js';

async function expectSame(member: Member, from: Member, state: StoreState): Promise<void> {
  expect(member.store.recovered()).toEqual(state);
  expect(await member.run(member.store.contentHash())).toEqual(from.model.hash(state.revision));
  const expected = from.model.log.filter(
    ({ revision }) => revision >= state.compactRevision && revision <= state.revision,
  );
  const found = await member.run(allChanges(member.store, state.compactRevision, state.revision, 700));
  expect(showChanges(found)).toEqual(showChanges(expected));
}

test('an installed snapshot provides state and history, accepts later entries and survives a restart', async () => {
  const { from, opened, content, to } = await transfer();
  await to.live(7);

  const sink = await to.run(to.store.receiveSnapshot(opened.meta));
  expect(sink.offset).toBe(0);
  await send(to, sink, content);
  await to.run(sink.commit());
  to.store.installSnapshot(opened.meta);
  await expectSame(to, from, opened.state);
  expect(opened.state.compactRevision).toBe(9);

  to.writer.adopt(to.store);
  to.writer.apply([['behind', bytes('the snapshot')]]);
  await to.settle();
  expect(to.writer.failures).toEqual([]);
  await to.run(to.store.close());
  await to.start();
  await expectSame(to, from, opened.state);
  expect(to.world.disk.files.readdir('/data')).toContain('CURRENT');
});

test.each([300_000, 4 * 2 ** 20])(
  'a snapshot with many blocks of history survives a power loss after its installation (%i-byte files)',
  async (segmentBytes) => {
    const limits = { segmentBytes, sliceBytes: 2 ** 19 };
    const from = await new Member(1).start({ sliceBytes: 2 ** 16 });
    // A revision spans blocks, so its first events outlive their frame.
    for (let at = 0; at < 12; at++)
      from.model.take(from.writer.apply(['a', 'b', 'c'].map((key) => [key, bytes(`${key}${at}`.repeat(15_000))]))!);
    from.writer.compact(2);
    await from.settle();
    await from.run(from.store.checkpointNow());
    const opened = await open(from);
    expect(opened.meta.size).toBeGreaterThan(2 * 2 ** 20);

    const to = await new Member(2).start(limits);
    const sink = await to.run(to.store.receiveSnapshot(opened.meta));
    const content = await readAll(from, opened);
    while (sink.offset < content.length) {
      const { content: block } = decodeBlock(content.subarray(sink.offset))!;
      const frame = new Uint8Array(content.subarray(sink.offset, sink.offset + blockHeadBytes + block.length));
      await to.run(sink.write(frame));
      frame.fill(0xaa);
    }
    await to.run(sink.commit());
    to.store.installSnapshot(opened.meta);
    await to.world.crash();
    await to.start(limits, opened.meta.index);
    await expectSame(to, from, opened.state);
  },
);

test('members with the same state export the same bytes, however their files are laid out', async () => {
  const one = await new Member(1).start({ ...tinyLimits, checkpointBytes: 3_000, segmentBytes: 900 });
  const other = await new Member(2).start({
    ...tinyLimits,
    checkpointBytes: 9_000,
    segmentBytes: 5_000,
    sliceBytes: 300,
  });
  let compared = 0;
  for (let at = 0; at < 80; at++) {
    for (const member of [one, other]) {
      if (at === 30) member.writer.compact(11);
      else member.write(1);
      await member.settle();
    }
    const index = one.store.recovered().appliedIndex;
    if (index === 0 || index !== other.store.recovered().appliedIndex || one.writer.index !== index) continue;
    const contents = await Promise.all([readAll(one, await open(one)), readAll(other, await open(other))]);
    expect(Buffer.from(contents[0]).equals(contents[1])).toBe(true);
    compared++;
  }
  expect(compared).toBeGreaterThan(2);
});

test('an interrupted transfer resumes at its offset, but that of another snapshot starts from zero', async () => {
  const { from, opened, content, to } = await transfer();
  const first = await to.run(to.store.receiveSnapshot(opened.meta));
  await send(to, first, content, 0, 1_234);
  // Every failed transfer ends with an abort.
  await to.run(first.abort());
  await to.run(first.abort());
  const second = await to.run(to.store.receiveSnapshot(opened.meta));
  expect(second.offset).toBe(1_234);
  const other = await to.run(to.store.receiveSnapshot({ ...opened.meta, index: opened.meta.index + 1 }));
  expect(other.offset).toBe(0);
  const third = await to.run(to.store.receiveSnapshot(opened.meta));
  expect(third.offset).toBe(0);
  await send(to, third, content);
  await to.run(third.commit());
  to.store.installSnapshot(opened.meta);
  await expectSame(to, from, opened.state);
});

test('a damaged or truncated snapshot is refused, and the current store is unchanged', async () => {
  const { from, opened, content, to } = await transfer();
  to.write(3);
  const own = await to.run(to.store.contentHash());
  const places = [...Array.from({ length: 60 }, (_, at) => Math.floor((at * content.length) / 60)), content.length - 1];
  for (const place of places) {
    const damaged = Uint8Array.from(content);
    damaged[place] = (damaged[place] as number) ^ (1 << (place % 8));
    const sink = await to.run(to.store.receiveSnapshot(opened.meta));
    expect(sink.offset).toBe(0);
    await expect(send(to, sink, damaged).then(() => to.run(sink.commit()))).rejects.toMatchObject({
      code: 'ERR_CORRUPT',
    });
    await expect(to.run(sink.commit())).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
  }
  const cut = await to.run(to.store.receiveSnapshot(opened.meta));
  await send(to, cut, content, 0, content.length - 30);
  await expect(to.run(cut.commit())).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
  const long = await to.run(to.store.receiveSnapshot(opened.meta));
  await expect(to.run(long.write(Buffer.concat([content, Uint8Array.of(0)])))).rejects.toMatchObject({
    code: 'ERR_CORRUPT',
  });
  expect(await to.run(to.store.contentHash())).toEqual(own);

  await receive(to, opened, content);
  to.store.installSnapshot(opened.meta);
  await expectSame(to, from, opened.state);
});

test.each([
  { end: 'crash', committed: true, mark: true, kept: 'the snapshot' },
  { end: 'close', committed: true, mark: true, kept: 'the snapshot' },
  { end: 'new transfer, then crash', committed: true, mark: true, kept: 'the snapshot' },
  { end: 'crash', committed: true, mark: false, kept: 'the old state' },
  { end: 'close', committed: true, mark: false, kept: 'the old state' },
  { end: 'crash', committed: false, mark: false, kept: 'the old state' },
  { end: 'close', committed: false, mark: false, kept: 'the old state' },
  { end: 'crash', committed: false, mark: true, kept: 'ERR_CORRUPT' },
  { end: 'close', committed: false, mark: true, kept: 'ERR_CORRUPT' },
])(
  'a restart gives $kept after $end during an installation (durable: $committed, marked in the log: $mark)',
  async ({ end, committed, mark, kept }) => {
    const { from, opened, content, to } = await transfer();
    await to.live(25);
    const old = to.store.recovered();
    expect(old.appliedIndex).toBeGreaterThan(0);
    const sink = await to.run(to.store.receiveSnapshot(opened.meta));
    await send(to, sink, content);
    if (committed) await to.run(sink.commit());
    if (end === 'new transfer, then crash')
      await to.run(to.store.receiveSnapshot({ ...opened.meta, index: opened.meta.index + 5 }));
    if (end === 'close') await to.run(to.store.close());
    else await to.world.crash();
    const opening = to.start(tinyLimits, mark ? opened.meta.index : 0);
    if (kept === 'ERR_CORRUPT') {
      await expect(opening).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
      return;
    }
    await opening;
    if (kept === 'the snapshot') await expectSame(to, from, opened.state);
    else expect(to.store.recovered()).toEqual(old);
    // The surviving state outlasts another crash, and the directory of the other one can be reused.
    await to.world.crash();
    await to.start(tinyLimits, mark ? opened.meta.index : 0);
    expect(to.store.recovered()).toEqual(kept === 'the snapshot' ? opened.state : old);
    await receive(to, opened, content);
    to.store.installSnapshot(opened.meta);
    await expectSame(to, from, opened.state);
  },
);

test('installing a snapshot keeps open views readable, and cancels a running checkpoint', async () => {
  const { from, opened, content, to } = await transfer();
  await to.live(25);
  await receive(to, opened, content);
  to.write(20);
  to.store.logDurable(to.writer.index);
  const checkpoints = to.writer.checkpoints.length;
  const view = to.store.view();
  to.store.installSnapshot(opened.meta);
  await to.world.schedule.drain();
  expect(to.writer.checkpoints.length).toBe(checkpoints);
  const keys: string[] = [];
  await to.run(
    (async () => {
      for await (const page of view.scan({ range: { start: '' }, reverse: false, pageBytes: 100 })) {
        keys.push(...page.map(({ key }) => key));
      }
    })(),
  );
  expect(keys).toEqual(to.model.range(view.revision, { start: '' }).map(({ key }) => key));
  await expectSame(to, from, opened.state);
  await to.run(view.close());
  await to.world.schedule.drain();
  expect(to.writer.failures).toEqual([]);
  await to.run(to.store.close());
});

test('a view that is closed mid-scan after a snapshot installation does not block closing the store', async () => {
  const { opened, content, to } = await transfer();
  await to.live(25);
  await receive(to, opened, content);
  const view = to.store.view();
  const pages = view.scan({ range: { start: '' }, reverse: false, pageBytes: 1 });
  expect((await to.run(pages.next())).done).toBe(false);
  to.store.installSnapshot(opened.meta);
  await to.run(view.close());
  await to.run(to.store.close());
  await expect(to.run(pages.next())).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});

test('readers share one export file, which checkpoints do not change and the last reader deletes', async () => {
  const from = await sender();
  const [one, other] = [await open(from), await open(from)];
  const exports = (): string[] => from.world.disk.files.readdir('/data').filter((name) => name.endsWith('.export'));
  expect(exports().length).toBe(1);
  const before = await readAll(from, one);
  await from.live(40);
  expect(from.store.recovered().appliedIndex).toBeGreaterThan(one.meta.index);
  expect(Buffer.from(await readAll(from, other)).equals(before)).toBe(true);
  await from.run(one.source.close());
  await from.run(one.source.close());
  expect(exports().length).toBe(1);
  await expect(from.run(one.source.read(0, 10))).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  await from.run(other.source.close());
  await from.world.schedule.drain();
  expect(exports()).toEqual([]);
});

test('after a transfer ends, the next gets a new export file, in case the old one is damaged', async () => {
  const from = await sender();
  const [refused, reading] = [await open(from), await open(from)];
  const whole = Buffer.from(await readAll(from, reading));
  const [path] = from.world.disk.paths.filter((one) => one.endsWith('.export'));
  from.world.disk.flipBit(path!);
  await from.run(refused.source.close());
  const again = await open(from);
  expect(Buffer.compare(whole, await readAll(from, again))).toBe(0);
  expect(Buffer.compare(whole, await readAll(from, reading))).not.toBe(0);
  await from.run(Promise.all([reading.source.close(), again.source.close()]));
  expect(from.world.disk.paths.filter((one) => one.endsWith('.export'))).toEqual([]);
});

test('an export stays complete despite concurrent compaction and checkpoints', async () => {
  const from = await sender();
  const quiet = await open(from);
  const expected = await readAll(from, quiet);
  await from.run(quiet.source.close());
  await from.world.schedule.drain();
  for (let round = 0; round < 20; round++) {
    const again = await sender(round);
    const opening = again.store.openSnapshot();
    const { schedule } = again.world;
    for (let steps = round; steps > 0 && schedule.size > 0; steps--) {
      await settled();
      schedule.step();
    }
    await settled();
    // The export's disk operations complete only after the history that it reads has been compacted.
    const late = schedule.take();
    again.writer.compact(again.writer.revision - 1);
    await again.live(25);
    late.forEach(schedule.add);
    const { meta, state, source } = await again.run(opening);
    const content = await readAll(again, { meta: { ...meta, conf }, state, source });
    expect(Buffer.from(content).equals(expected)).toBe(true);
  }
});

test.each(['mkdir', 'close'] as const)(
  'EIO from %s while receiving a snapshot gives ERR_STORAGE, and a second attempt succeeds',
  async (operation) => {
    const { from, opened, content, to } = await transfer();
    to.world.disk.failNext(operation, 'EIO');
    await expect(receive(to, opened, content)).rejects.toMatchObject({ code: 'ERR_STORAGE' });
    await receive(to, opened, content);
    to.store.installSnapshot(opened.meta);
    await expectSame(to, from, opened.state);
  },
);

test('a store whose history file fails to close reports ERR_STORAGE, and can be opened again', async () => {
  const member = await new Member(1).start();
  await member.live(20);
  member.world.disk.failNext('close', 'EIO');
  await expect(member.run(member.store.close())).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  await member.start();
});
