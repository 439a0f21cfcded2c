import assert from 'node:assert/strict';
import type { Index, SnapshotMeta } from '../core/messages.js';
import type { SnapshotSink, SnapshotSource } from '../ports/snapshot-store.js';
import type { StateMachine } from '../ports/state-machine.js';
import { logOf, type MachineMaker, type MachineDriver, type MachineDrivers } from './machine-driver.js';
import { assertAppliedAt, machineSuite } from './state-machine-suite.js';
import { pause, rejects, settles } from './transport-ends.js';
import type { Register, Suite } from './suite.js';

type Drivers = MachineDrivers<StateMachine>;
type Driver = MachineDriver<StateMachine>;

interface Content {
  readonly meta: SnapshotMeta;
  readonly bytes: Uint8Array;
}

async function readAll(source: SnapshotSource, chunk = 1_000): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < source.size; at += chunk) {
    // A copy, because the source may reuse its buffer.
    parts.push(new Uint8Array(await settles('read', source.read(at, Math.min(chunk, source.size - at)))));
  }
  return Buffer.concat(parts);
}

async function snapshotOf(driver: Driver): Promise<Content> {
  const { meta, source } = await driver.openSnapshot();
  const bytes = await readAll(source);
  await source.close();
  return { meta, bytes };
}

/** A machine that has applied entries after a checkpoint, and its snapshot. */
async function sender(drivers: Drivers, behind = 7): Promise<Content & { readonly driver: Driver }> {
  const driver = await drivers.start();
  // So that its membership differs from a new member's, whatever the checkpoint interval.
  while ((await driver.checkpoint()).index < 50);
  await driver.advance(driver.index + behind);
  return { driver, ...(await snapshotOf(driver)) };
}

/** Writes part of a snapshot in chunks of odd sizes from a reused buffer, as a network would. */
async function send(sink: SnapshotSink, { bytes }: Content, from = 0, end = bytes.length): Promise<void> {
  const buffer = new Uint8Array(1_237);
  for (let at = from, size = 1; at < end; size = ((size * 7) % 1_237) + 1) {
    const piece = bytes.subarray(at, Math.min(end, at + size));
    buffer.set(piece);
    await settles('write', sink.write(buffer.subarray(0, piece.length)));
    buffer.fill(0xaa);
    at += piece.length;
  }
}

async function receive(to: Driver, content: Content): Promise<void> {
  const sink = await to.receive(content.meta);
  await send(sink, content, sink.offset);
  await settles('commit', sink.commit());
}

async function install(to: Driver, content: Content): Promise<void> {
  await receive(to, content);
  to.install(content.meta);
}

async function refuses(to: Driver, { meta }: Content, sent: Uint8Array, what: string): Promise<void> {
  const sink = await to.receive(meta);
  assert.equal(sink.offset, 0, 'nothing of a refused snapshot is kept');
  const committed = send(sink, { meta, bytes: sent }).then(() => settles('commit', sink.commit()));
  assert.ok(await rejects(committed), what);
}

async function hasNothingToSend(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  assert.ok(await rejects(driver.openSnapshot()), 'a machine without a checkpoint refuses to send one');
}

async function hasCorrectMeta(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  const { index } = await driver.checkpoint();
  // Terms and memberships change after it. The log stays behind, so that no checkpoint can include those changes.
  await driver.advance(driver.index + 30, false);
  const { meta, source } = await driver.openSnapshot();
  assert.ok(meta.index >= index && meta.index <= driver.index, 'its index is at a checkpoint or later, and applied');
  assert.equal(meta.term, logOf.term(meta.index), 'its term is that of the entry');
  assert.deepEqual({ ...meta.conf }, logOf.clusterAt(meta.index).conf, 'its configuration is as of its index');
  assert.equal(meta.size, source.size, 'its size is that of the source');
  assert.ok(meta.size > 0);
  await source.close();
}

async function readsAnywhere(drivers: Drivers): Promise<void> {
  const { driver } = await sender(drivers);
  // Both reads use one source, because the machine may checkpoint between two opens.
  const { source } = await driver.openSnapshot();
  const { size } = source;
  const bytes = await readAll(source, 333);
  for (const [offset, length] of [
    [0, size],
    [size - 1, 1],
    [Math.floor(size / 2), 11],
    [3, 5],
    [size - 2, 100],
    [0, 1],
  ] as const) {
    const found = await settles('read', source.read(offset, length));
    const expected = bytes.subarray(offset, offset + length);
    assert.ok(Buffer.from(found).equals(expected), `${length} bytes from ${offset} on are what they were`);
  }
  await source.close();
}

async function doesNotMove(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  await driver.checkpoint();
  const { meta, source } = await driver.openSnapshot();
  const begun = new Uint8Array(await source.read(0, Math.floor(source.size / 2)));
  await driver.checkpoint();
  await driver.advance(driver.index + 9);
  await driver.checkpoint();
  assert.equal(source.size, meta.size);
  const bytes = await readAll(source, 333);
  assert.ok(Buffer.from(bytes.subarray(0, begun.length)).equals(begun), 'bytes that were read once stay what they are');
  await source.close();
  const to = await drivers.start();
  await install(to, { meta, bytes });
  await drivers.assertState(to, meta.index, 'it is the state at its index');
}

async function opensMany(drivers: Drivers): Promise<void> {
  const { driver, bytes } = await sender(drivers);
  const [one, other] = [await driver.openSnapshot(), await driver.openSnapshot()];
  await settles('close', one.source.close());
  await settles('close again', one.source.close());
  assert.ok(await rejects(one.source.read(0, 1)), 'a closed source does not read');
  assert.ok(Buffer.from(await readAll(other.source)).equals(bytes), 'sources are independent of one another');
  await other.source.close();
}

async function becomesTheState(drivers: Drivers): Promise<void> {
  const content = await sender(drivers);
  const { index } = content.meta;
  for (const own of [0, 10]) {
    const to = await drivers.start();
    await to.advance(own);
    await receive(to, content);
    to.install(content.meta);
    // Synchronously after the install.
    assertAppliedAt(to, index);
    await drivers.assertState(to, index, 'the state is that of the sender at its index');
    await to.advance(index + 40);
    await drivers.assertState(to, index + 40, 'what comes after leads on from there');
  }
}

async function keepsApplyingMeanwhile(drivers: Drivers): Promise<void> {
  const content = await sender(drivers);
  const to = await drivers.start();
  await to.advance(6);
  const sink = await to.receive(content.meta);
  await send(sink, content, 0, Math.floor(content.bytes.length / 2));
  await to.advance(9);
  await send(sink, content, Math.floor(content.bytes.length / 2));
  await settles('commit', sink.commit());
  await pause(5);
  assertAppliedAt(to, 9);
  await to.advance(12);
  assertAppliedAt(to, 12);
  await drivers.assertState(to, 12, 'a snapshot that is not installed changes nothing');
}

async function resumes(drivers: Drivers): Promise<void> {
  const content = await sender(drivers);
  const half = Math.floor(content.bytes.length / 2);
  const to = await drivers.start();
  const first = await to.receive(content.meta);
  assert.equal(first.offset, 0);
  await send(first, content, 0, half);
  await settles('abort', first.abort());
  await settles('abort again', first.abort());
  const second = await to.receive({ ...content.meta });
  assert.ok(second.offset >= 0 && second.offset <= half, 'it goes on at what was written, or begins again');
  await send(second, content, second.offset);
  await settles('commit', second.commit());
  to.install(content.meta);
  await drivers.assertState(to, content.meta.index, 'a resumed snapshot is whole');
}

async function resumesOnlyTheSame(drivers: Drivers): Promise<void> {
  const content = await sender(drivers);
  const { meta } = content;
  const to = await drivers.start();
  const others: SnapshotMeta[] = [
    { ...meta, index: meta.index + 1 },
    { ...meta, term: meta.term + 1 },
    { ...meta, size: meta.size + 1 },
  ];
  for (const other of others) {
    const sink = await to.receive(meta);
    await send(sink, content, sink.offset, Math.max(sink.offset, 100));
    await settles('abort', sink.abort());
    const next = await to.receive(other);
    assert.equal(next.offset, 0, 'a part of another snapshot is not gone on with');
    await settles('abort', next.abort());
  }
  await install(to, content);
  await drivers.assertState(to, meta.index, 'and the right one is whole');
}

async function refusesDamage(drivers: Drivers): Promise<void> {
  const content = await sender(drivers);
  const { bytes, meta } = content;
  const to = await drivers.start();
  await to.advance(5);
  const places = [0, ...Array.from({ length: 9 }, (_, i) => Math.floor((i * bytes.length) / 9)), bytes.length - 1];
  for (const place of places) {
    const damaged = new Uint8Array(bytes);
    damaged[place] = damaged[place]! ^ (1 << (place % 8));
    await refuses(to, content, damaged, `a snapshot with a changed bit in byte ${place} is refused`);
  }
  assertAppliedAt(to, 5);
  await drivers.assertState(to, 5, 'the running state is not touched');
  await install(to, content);
  await drivers.assertState(to, meta.index, 'and the whole one is taken');
}

async function refusesWrongLengths(drivers: Drivers): Promise<void> {
  const content = await sender(drivers);
  const to = await drivers.start();
  await refuses(to, content, content.bytes.subarray(0, content.bytes.length - 1), 'a snapshot that is cut is refused');
  await refuses(to, content, new Uint8Array(), 'an empty one is refused');
  await refuses(to, content, Buffer.concat([content.bytes, Uint8Array.of(0)]), 'one that is too long is refused');
  await receive(to, content);
}

/** Tests a restart at each stage of a transfer. */
async function restarts(drivers: Drivers, how: 'close' | 'crash', stage: (typeof restartStages)[number][0]) {
  const content = await sender(drivers);
  const { meta, bytes } = content;
  const to = await drivers.start();
  if (how === 'crash') to.needsCrash();
  await to.advance(8);
  const sink = await to.receive(meta);
  await send(sink, content, 0, stage === 'part' ? Math.floor(bytes.length / 2) : bytes.length);
  if (stage !== 'part') await settles('commit', sink.commit());
  if (stage === 'installed') to.install(meta);
  const isNew = stage === 'marked' || stage === 'installed';
  // The mark replaced the log: it begins at the snapshot, and is durable up to there.
  if (isNew) to.durable = meta.index;
  await to.restart(how, isNew ? meta.index : 0);
  if (isNew) {
    assertAppliedAt(to, meta.index);
    await drivers.assertState(to, meta.index, 'the log begins at the snapshot: it is the state');
  } else {
    assert.ok(to.index <= 8, `the log knows nothing of the snapshot, and the machine stands at ${to.index}`);
  }
  const next = to.index + 30;
  await to.advance(next);
  await drivers.assertState(to, next, 'and it goes on from there');
  if (isNew) return;
  // Leftovers of the transfer must not block another one.
  const later = await sender(drivers, 2 * next);
  const newer = later.meta.index > to.index ? later : await snapshotAfter(later.driver, to.index);
  await install(to, newer);
  await drivers.assertState(to, newer.meta.index, 'a later snapshot is taken');
}

/** A snapshot taken after `index`. */
async function snapshotAfter(driver: Driver, index: Index): Promise<Content> {
  while ((await driver.checkpoint()).index <= index);
  return snapshotOf(driver);
}

async function forwardsInstalled(drivers: Drivers): Promise<void> {
  const content = await sender(drivers);
  const middle = await drivers.start();
  await install(middle, content);
  const { meta, bytes } = await snapshotOf(middle);
  assert.ok(meta.index >= content.meta.index, 'what was installed can be sent');
  const to = await drivers.start();
  await install(to, { meta, bytes });
  await drivers.assertState(to, meta.index, 'at second hand it is the same');
}

async function takesTheNewer(drivers: Drivers): Promise<void> {
  const older = await sender(drivers);
  const newer = await snapshotAfter(older.driver, older.meta.index);
  const to = await drivers.start();
  await install(to, older);
  await receive(to, newer);
  to.install(newer.meta);
  assertAppliedAt(to, newer.meta.index);
  await drivers.assertState(to, newer.meta.index, 'a second snapshot replaces the first');
}

const restartStages = [
  ['part', 'in the middle of a transfer leaves the old state'],
  ['committed', 'between commit and mark leaves the old state'],
  ['marked', 'between mark and install leaves the new state'],
  ['installed', 'after install leaves the new state'],
] as const;
const restartCases = (['close', 'crash'] as const).flatMap((how) =>
  restartStages.map(
    ([stage, title]) => [`a ${how} ${title}`, (drivers: Drivers) => restarts(drivers, how, stage)] as const,
  ),
);

const cases: readonly (readonly [string, (drivers: Drivers) => Promise<void>])[] = [
  ['there is nothing to send before the first checkpoint', hasNothingToSend],
  ['meta tells the truth', hasCorrectMeta],
  ['reads at any offset', readsAnywhere],
  ['stays at its point in time while applies and checkpoints go on', doesNotMove],
  ['sources are independent, and closed for good', opensMany],
  ['an installed snapshot is the state, at once and whole', becomesTheState],
  ['receives beside the running state, which goes on', keepsApplyingMeanwhile],
  ['a broken transfer goes on where it stood', resumes],
  ['only the very same snapshot is gone on with', resumesOnlyTheSame],
  ['a damaged snapshot is refused', refusesDamage],
  ['a snapshot of another length is refused', refusesWrongLengths],
  ['what was installed can be sent on', forwardsInstalled],
  ['a newer snapshot replaces an older one', takesTheNewer],
  ...restartCases,
];

/**
 * The conformance suite for a `SnapshotStore` and its state machine. It tests the guarantees that Raft relies on.
 *
 * @param maker as for {@link stateMachineSuite}
 * @param register a test runner's `test(name, run)`. Without it, run `suite.tests` yourself.
 */
export function snapshotStoreSuite<M extends StateMachine>(maker: MachineMaker<M>, register?: Register): Suite {
  return machineSuite('snapshot store', maker, cases, register);
}
