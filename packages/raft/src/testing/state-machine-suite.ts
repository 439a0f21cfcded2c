import assert from 'node:assert/strict';
import type { StateMachine } from '../ports/state-machine.js';
import { logOf, plainCluster, type MachineMaker, type MachineDriver, MachineDrivers } from './machine-driver.js';
import { pause, settles, until } from './transport-ends.js';
import { suiteOf, type Register, type Suite } from './suite.js';

type Drivers = MachineDrivers<StateMachine>;

/** Asserts that the machine's position, cluster and log time match the log at `index`. */
export function assertAppliedAt(driver: MachineDriver<StateMachine>, index: number): void {
  const { machine } = driver;
  const { index: at, term } = machine.applied();
  assert.deepEqual({ at, term }, { at: index, term: logOf.term(index) }, 'applied() is the last applied entry');
  assert.deepEqual(
    plainCluster(machine.cluster()),
    plainCluster(logOf.clusterAt(index)),
    'cluster() is as of applied()',
  );
  assert.equal(machine.logTimeMs(), logOf.logTimeMs(index), 'logTimeMs() is as of applied()');
}

async function beginsEmpty(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  for (let life = 0; life < 2; life++) {
    const { index, term } = driver.machine.applied();
    assert.deepEqual({ index, term }, { index: 0, term: 0 });
    assert.equal(driver.machine.cluster(), undefined, 'no cluster yet');
    assert.equal(driver.machine.logTimeMs(), 0);
    await driver.restart('close');
  }
}

async function followsEveryEntry(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  for (let index = 1; index <= 60; index++) {
    await driver.advance(index);
    assertAppliedAt(driver, index);
  }
}

async function changesWithEveryCommand(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  const seen = new Set<string>();
  for (let index = 1; index <= 24; index++) {
    await driver.advance(index);
    if (index >= 2 && !logOf.isEmpty(index)) seen.add(await driver.state());
  }
  assert.equal(seen.size, 22, 'each entry with commands leads to another state');
}

async function isDeterministic(drivers: Drivers): Promise<void> {
  const [steady, hasty, patient] = [await drivers.start(), await drivers.start(), await drivers.start()];
  const through = 120;
  await steady.advance(through);
  // Its log never becomes durable, and it never yields between entries.
  await hasty.advance(through, false);
  for (let index = 1; index <= through; index++) {
    const entry = logOf.cluster(index) === undefined ? patient.entry(index) : undefined;
    for (let times = index % 3; entry !== undefined && times > 0; times--) await patient.prepare(entry);
    await patient.advance(index, index % 7 === 0);
    await pause(0);
  }
  const expected = await steady.state();
  assert.equal(await hasty.state(), expected, 'how fast the log follows changes nothing');
  assert.equal(await patient.state(), expected, 'how often an entry is prepared changes nothing');
}

async function leavesEntriesAlone(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  await driver.advance(1);
  for (let index = 2; index < 20; index++) {
    const entry = driver.entry(index);
    const before = entry.commands.map((command) => [...command]);
    await driver.prepare(entry);
    driver.call(() => driver.machine.apply(entry));
    assert.deepEqual(
      entry.commands.map((command) => [...command]),
      before,
      'the bytes of an entry belong to others too',
    );
    // Entries are views of network frames, so the machine must copy what it keeps.
    for (const command of entry.commands) command.fill(0xee);
  }
  await drivers.assertState(driver, driver.index, 'the state holds no view of an entry');
}

async function checkpointsInOrder(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  for (let count = 1; count <= 3; count++) await driver.checkpoint();
  driver.checkpoints.forEach(({ index, term }, i) => {
    assert.ok(index > (driver.checkpoints[i - 1]?.index ?? 0), 'checkpoints go forward');
    assert.ok(index <= driver.index, 'and not beyond what is applied');
    assert.equal(term, logOf.term(index), 'with the term of their entry');
  });
}

async function waitsForTheLog(drivers: Drivers): Promise<void> {
  const scout = await drivers.start();
  const { index: usual } = await scout.checkpoint();
  const driver = await drivers.start();
  await driver.advance(5);
  await driver.advance(3 * usual + 20, false);
  await pause(30);
  // The host's callback checks that no checkpoint came ahead of the log.
  driver.logDurable(driver.index);
  await until('a checkpoint comes when the log is durable', () => driver.checkpoints.length > 0);
}

async function obeysALogThatGoesBack(drivers: Drivers): Promise<void> {
  const scout = await drivers.start();
  const { index: usual } = await scout.checkpoint();
  const driver = await drivers.start();
  await driver.advance(5);
  // The log has a long, durable but uncommitted tail. A new leader's entries replace it, and are applied before they
  // are durable locally.
  driver.logDurable(10 * usual);
  driver.logDurable(5);
  await driver.advance(2 * usual + 20, false);
  await pause(30);
  assert.deepEqual(driver.checkpoints, [], 'no checkpoint stands on entries that were replaced');
  driver.logDurable(driver.index);
  await until('a checkpoint comes when the log is durable', () => driver.checkpoints.length > 0);
}

async function recovers(drivers: Drivers, how: 'close' | 'crash'): Promise<void> {
  const driver = await drivers.start();
  if (how === 'crash') driver.needsCrash();
  for (let life = 0; life < 3; life++) {
    const { index: reported } = await driver.checkpoint();
    await driver.advance(driver.index + 13);
    const before = driver.index;
    await driver.restart(how);
    const at = driver.index;
    assert.ok(at >= reported, `a checkpoint that was reported (${reported}) is there after a restart (${at})`);
    assert.ok(at <= before, 'nothing is there that was never applied');
    assertAppliedAt(driver, at);
    await drivers.assertState(driver, at, 'the state is that of applied()');
    await driver.advance(before + 5);
    await drivers.assertState(driver, before + 5, 'the rest of the log leads to the same state');
  }
}

async function staysBehindTheLog(drivers: Drivers, how: 'close' | 'crash'): Promise<void> {
  const scout = await drivers.start();
  if (how === 'crash') scout.needsCrash();
  const { index: usual } = await scout.checkpoint();
  const driver = await drivers.start();
  await driver.advance(5);
  await driver.advance(2 * usual + 20, false);
  await pause(10);
  await driver.restart(how);
  assert.ok(driver.index <= 5, `the machine stands at ${driver.index}, where its own log ends at 5`);
}

async function staysClosed(drivers: Drivers): Promise<void> {
  const driver = await drivers.start();
  await driver.advance(3 * 16);
  const { machine } = driver;
  // Closing ends all pending work. The driver checks that the host is not called afterwards.
  await driver.close();
  await settles('close again', machine.close());
  await settles('close twice at once', Promise.all([machine.close(), machine.close()]));
  await pause(30);
}

const cases: readonly (readonly [string, (drivers: Drivers) => Promise<void>])[] = [
  ['a new machine stands before the first entry', beginsEmpty],
  ['applied, cluster and log time follow every entry, commands or not', followsEveryEntry],
  ['every command counts', changesWithEveryCommand],
  ['the same entries give the same state, at any pace', isDeterministic],
  ['what an entry holds is neither changed nor kept', leavesEntriesAlone],
  ['checkpoints are told of in order, with their term', checkpointsInOrder],
  ['a checkpoint waits until the own log is durable', waitsForTheLog],
  ['a checkpoint waits when the log goes back', obeysALogThatGoesBack],
  ['after a close it stands at its last checkpoint, and replay leads on', (drivers) => recovers(drivers, 'close')],
  ['after a crash it stands at its last checkpoint, and replay leads on', (drivers) => recovers(drivers, 'crash')],
  ['after a close it is not ahead of its log', (drivers) => staysBehindTheLog(drivers, 'close')],
  ['after a crash it is not ahead of its log', (drivers) => staysBehindTheLog(drivers, 'crash')],
  ['closes for good: idempotent, and silent afterwards', staysClosed],
];

/**
 * The conformance suite for a {@link StateMachine}. It tests the guarantees that Raft relies on.
 *
 * @param maker creates the machines and their commands
 * @param register a test runner's `test(name, run)`. Without it, run `suite.tests` yourself.
 * @example
 * ```ts
 * import { MemorySnapshotStore, MemoryStateMachine } from 'coterie/raft';
 * import { stateMachineSuite } from 'coterie/raft/testing';
 *
 * const suite = stateMachineSuite({
 *   async place() {
 *     const snapshots = new MemorySnapshotStore();
 *     const open = async (logStart: number) => {
 *       const machine = new MemoryStateMachine<string>({
 *         initial: () => '',
 *         fold: (state, command) => state + command.join(','),
 *         encode: (state) => Buffer.from(state),
 *         decode: (bytes) => Buffer.from(bytes).toString(),
 *         snapshots,
 *         defer: setImmediate,
 *         logStart,
 *         checkpointEntries: 20,
 *       });
 *       return { machine, snapshots };
 *     };
 *     return { open };
 *   },
 *   commands: (nth) => [Uint8Array.of(nth & 255)],
 *   stateOf: async (machine) => machine.state,
 * });
 * for (const { run } of suite.tests) await run();
 * ```
 */
export function stateMachineSuite<M extends StateMachine>(maker: MachineMaker<M>, register?: Register): Suite {
  return machineSuite('state machine', maker, cases, register);
}

export function machineSuite<M extends StateMachine>(
  name: string,
  maker: MachineMaker<M>,
  of: readonly (readonly [string, (drivers: Drivers) => Promise<void>])[],
  register: Register | undefined,
): Suite {
  const run = async (body: (drivers: Drivers) => Promise<void>): Promise<void> => {
    const drivers = new MachineDrivers(maker);
    try {
      // A case passes machines only to the maker that created them.
      await body(drivers);
      drivers.assertCallbacks();
    } finally {
      await drivers.dispose();
    }
  };
  return suiteOf(name, of, run, register);
}
