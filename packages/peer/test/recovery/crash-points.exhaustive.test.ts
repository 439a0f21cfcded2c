import { MvccStateMachine } from '@coterie/mvcc';
import { MemoryDisk, ModelOrderedStores } from '@coterie/mvcc/testing';
import { encodeConfChange, foundingBatch, type ConfChange, type Entry } from '@coterie/raft';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { drainMicrotasks } from '@coterie/simulator';
import { InlineWalRunner } from '@coterie/wal';
import { expect, test } from 'vitest';
import { encodeEntryBatch } from '../../../raft/test/node/entry-data.js';
import type { Identity } from '../../src/data-dir/identity.js';
import { PortStorage } from '../../src/data-dir/port-storage.js';
import { encodeMember } from '../../src/network/member-record.js';
import { inspectStorage, recoverStorage } from '../../src/offline/recover-storage.js';

const names = ['a', 'b', 'c'];
const founders = names.map((name) => ({ name, url: `memory://${name}`, incarnation: name }));
const identity: Identity = { format: 1, clusterId: 'x', name: 'a', incarnation: 'a', uid: 7, memberId: 1, founders };

/** One machine's disks, with a member on them that holds the founding entries and what `more` adds. */
class Machine {
  readonly time = new VirtualTime();
  readonly random = new SeededRandom(3);
  readonly disk = new MemoryDisk({
    random: this.random,
    schedule: (ms, fn) => this.time.schedule(ms, fn),
    ignoreCase: true,
  });
  readonly ordered = new ModelOrderedStores((fn) => this.time.schedule(0.1, fn));

  storage(): PortStorage {
    const schedule = (ms: number, fn: () => void): void => this.time.schedule(ms, fn);
    return new PortStorage({
      dir: 'data',
      files: this.disk.files,
      background: this.disk.background,
      ordered: this.ordered,
      newRunner: () => new InlineWalRunner({ fs: this.disk.files, schedule }),
      defer: (fn) => this.time.schedule(0, fn),
      segmentBytes: 4096,
      storeLimits: { checkpointOperations: 1 },
    });
  }

  recover(choices = { allowLearner: false }): ReturnType<typeof recoverStorage> {
    const { clock, turns } = this.time.process(() => false);
    const { random } = this;
    return recoverStorage(this.storage(), random, choices, { clock, turns, random, wall: { wallMs: () => 0 } });
  }

  /** Runs the simulation until the promise settles. Undefined if it never does, because the process has died. */
  async settle<T>(work: Promise<T>): Promise<{ readonly value: T } | { readonly error: unknown } | undefined> {
    let settled: { readonly value: T } | { readonly error: unknown } | undefined;
    work.then(
      (value) => (settled = { value }),
      (error: unknown) => (settled = { error }),
    );
    for (let i = 0; i < 10_000 && settled === undefined; i++) {
      await drainMicrotasks();
      if (!this.time.step()) break;
    }
    return settled;
  }

  async done<T>(work: Promise<T>): Promise<T> {
    const settled = await this.settle(work);
    if (settled === undefined) throw new Error('the world stands still');
    if ('error' in settled) throw settled.error;
    return settled.value;
  }

  async prepare(more: readonly Entry[]): Promise<this> {
    const storage = this.storage();
    await this.done(storage.open());
    const log = storage.openLog(identity);
    log.load();
    const append = (batch: Parameters<typeof log.append>[0]): Promise<void> =>
      new Promise((resolve, reject) => log.append(batch, (error) => (error === undefined ? resolve() : reject(error))));
    await this.done(append(foundingBatch(founders.map(encodeMember))));
    await this.done(append({ seq: 1, entries: more, hardState: { term: 5, vote: 2, commit: 3 }, mustSync: true }));
    await this.done(log.close());
    storage.saveIdentity(identity);
    await this.done(storage.release());
    return this;
  }
}

/** More than one segment of entries that are not known to be committed. */
const tail: readonly Entry[] = Array.from({ length: 40 }, (_, i) => {
  const data = encodeEntryBatch({ stampMs: 0, wallMs: 0, commands: [new Uint8Array(300).fill(i)] });
  return { term: 5, index: 4 + i, kind: 'normal', data };
});

const change = (index: number, given: ConfChange): Entry => {
  return { term: 5, index, kind: 'conf', data: encodeConfChange(given, new Uint8Array(0)) };
};

test('a crash at any disk call of a forced recovery leaves the old member or the recovered one', async () => {
  const whole = await new Machine().prepare(tail);
  const before = whole.disk.counters.calls;
  await whole.done(whole.recover());
  const calls = whole.disk.counters.calls - before;
  expect(calls).toBeGreaterThan(50);
  let old = 0;
  let recovered = 0;
  for (let call = 1; call <= calls; call++) {
    const machine = await new Machine().prepare(tail);
    machine.disk.stopAtCall(call);
    await machine.settle(machine.recover());
    machine.disk.crash();
    machine.ordered.crash(() => machine.random.chance(0.5));
    const found = await machine.done(inspectStorage(machine.storage()));
    if (found.uid === identity.uid) {
      old++;
      expect(found).toMatchObject({ lastTerm: 5, lastIndex: 43 });
      expect(found.members).toHaveLength(3);
    } else {
      recovered++;
      expect(found).toMatchObject({ lastTerm: 6, lastIndex: 44, commitIndex: 44, checkpointIndex: 44 });
      expect(found.members.map(({ name, voter }) => [name, voter])).toEqual([['a', true]]);
    }
    // Leftover files must not block the next attempt.
    const { index } = await machine.done(machine.recover());
    expect(index).toBe(found.lastIndex + 1);
  }
  expect(old).toBeGreaterThan(40);
  expect(recovered).toBeGreaterThan(0);
}, 60_000);

test('a recovery commits every entry of the log, and keeps the old log', async () => {
  const machine = await new Machine().prepare(tail);
  await machine.done(machine.recover());
  const storage = machine.storage();
  const log = storage.openLog(storage.inspect()!);
  const loaded = log.load();
  expect(loaded).toMatchObject({ start: { index: 44, term: 6 }, entries: [] });
  expect(loaded.hardState).toEqual({ term: 6, vote: 1, commit: 44 });
  await machine.done(log.close());
  const former = storage.openLog(identity);
  expect(former.load().entries.slice(3)).toEqual(tail);
  await machine.done(former.close());
});

test('a recovery works from a checkpoint and the log that follows it', async () => {
  const machine = await new Machine().prepare([]);
  const storage = machine.storage();
  await machine.done(storage.open());
  const log = storage.openLog(identity);
  const { entries } = log.load();
  const store = await machine.done(storage.openStore(0));
  const state = new MvccStateMachine({
    store,
    clock: machine.time.process(() => false).clock,
    scheduler: { defer: (fn) => machine.time.schedule(0, fn) },
  });
  const conf = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  const members = founders.map((founder, i) => ({ id: i + 1, data: encodeMember(founder) }));
  const checkpointed = new Promise<void>((resolve, reject) => {
    state.attach({ checkpointed: () => resolve(), failed: reject });
  });
  state.logDurable(3);
  for (const { index, term } of entries) state.applyCluster({ index, term }, { conf, members });
  await machine.done(checkpointed);
  await machine.done(state.close());
  log.release({ index: 1, term: 1 });
  await machine.done(log.close());
  await machine.done(storage.release());
  const report = await machine.done(machine.recover());
  expect(report).toMatchObject({ index: 4, term: 6 });
  expect((await machine.done(inspectStorage(machine.storage()))).members.map(({ name }) => name)).toEqual(['a']);
});

test('a recovery during a joint configuration leaves the member as the only voter', async () => {
  const machine = await new Machine().prepare([
    change(4, {
      transition: 'explicit',
      steps: [
        { op: 'remove', id: 2 },
        { op: 'addLearner', id: 3 },
      ],
    }),
  ]);
  await machine.done(machine.recover());
  const { members } = await machine.done(inspectStorage(machine.storage()));
  expect(members.map(({ name, voter }) => [name, voter])).toEqual([['a', true]]);
});

test('the recovery of a removed member is refused with ERR_REMOVED', async () => {
  const machine = await new Machine().prepare([change(4, { transition: 'auto', steps: [{ op: 'remove', id: 1 }] })]);
  const work = machine.done(machine.recover({ allowLearner: true }));
  await expect(work).rejects.toMatchObject({ code: 'ERR_REMOVED' });
});

test('a learner is recovered only with allowLearner', async () => {
  const machine = await new Machine().prepare([
    change(4, { transition: 'auto', steps: [{ op: 'addLearner', id: 1 }] }),
  ]);
  const refused = machine.done(machine.recover());
  await expect(refused).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'allowLearner' });
  await machine.done(machine.recover({ allowLearner: true }));
  const { members } = await machine.done(inspectStorage(machine.storage()));
  expect(members.map(({ name, voter }) => [name, voter])).toEqual([['a', true]]);
});

test('the recovery of a directory that never became a member is refused with ERR_INVALID_ARGUMENT', async () => {
  const machine = new Machine();
  const storage = machine.storage();
  await machine.done(storage.open());
  storage.saveIdentity({ format: 1, clusterId: 'x', name: 'a', incarnation: 'a' });
  await machine.done(storage.release());
  const refused = machine.done(machine.recover());
  await expect(refused).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'dataDir' });
});
