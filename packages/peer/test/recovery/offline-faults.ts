import { CoterieError } from '@coterie/errors';
import { openStore } from '@coterie/mvcc';
import { Writable } from 'node:stream';
import { expect } from 'vitest';
import { inspectStorage } from '../../src/offline/recover-storage.js';
import { OfflineMachine, type Fault } from './offline-machine.js';

const keys = 12;

export const faults: readonly Fault[] = [
  ...(['kill', 'power'] as const).flatMap((dies) =>
    (['before', 'middle', 'after'] as const).map((when) => ({ dies, when })),
  ),
  { code: 'EIO' },
  { code: 'ENOSPC' },
  { read: 'flip' },
  { read: 'short' },
];

/**
 * Injects the fault at every `step`th disk call of a forced recovery. An error must leave the old member, and a crash
 * the old or the completely recovered one. Running it again must keep every key.
 */
export async function sweepRecovery(fault: Fault, step = 1, withCheckpoint = false): Promise<void> {
  let before: Awaited<ReturnType<typeof stateOf>>;
  await sweep(fault, step, {
    async prepare(machine) {
      await machine.survivor(keys);
      if (withCheckpoint) await machine.checkpointed(keys);
      before = await stateOf(machine);
    },
    run: (machine) => machine.recover(),
    async check(machine, succeeded) {
      if (!succeeded && (!('dies' in fault) || (await stateOf(machine)).report.uid === before.report.uid)) {
        expect(await stateOf(machine)).toEqual(before);
        await machine.done(machine.recover());
      }
      machine.die('power');
      const { keys: found, revision, compactRevision } = await machine.contents();
      expect({ found, compactRevision }).toEqual({ found: keys, compactRevision: revision });
      expect(revision).toBeGreaterThan(1_000_000_000 + keys);
    },
  });
}

/** A fault of the disk must fail an offline backup. It must never pass for an entry that does not apply. */
export async function sweepBackup(fault: Fault, step = 1): Promise<void> {
  let result: Awaited<ReturnType<OfflineMachine['backUp']>>;
  await sweep(fault, step, {
    prepare: async (machine) => (await machine.survivor(keys)).checkpointed(keys),
    run: async (machine) => (result = await machine.backUp()),
    async check(machine, succeeded) {
      if (!succeeded) result = await machine.done(machine.backUp());
      expect(result.omittedEntries).toBe(0);
      const other = new OfflineMachine();
      const restored = await other.done(other.restore(result.backup));
      expect(restored).toMatchObject({ keys, backup: { revision: 1 + 2 * keys } });
    },
  });
}

/** The member's identity, log and checkpoint. */
export async function stateOf(machine: OfflineMachine) {
  return { report: await machine.done(inspectStorage(machine.storage())), contents: await machine.contents() };
}

/** A restore must leave the whole backup, or a directory that does not open and can be restored. */
export async function sweepRestore(fault: Fault, step = 1): Promise<void> {
  const backup = await backupBytes();
  await sweep(fault, step, {
    prepare: () => Promise.resolve(),
    run: (machine) => machine.restore(backup),
    async check(machine, succeeded) {
      if (!succeeded && !opens(machine)) await machine.done(machine.restore(backup));
      else await expect(machine.done(machine.restore(backup))).rejects.toMatchObject({ argument: 'dataDir' });
      machine.die('power');
      expect(await machine.contents()).toMatchObject({ keys });
    },
  });
}

interface Tool {
  prepare(machine: OfflineMachine): Promise<unknown>;
  run(machine: OfflineMachine): Promise<unknown>;
  check(machine: OfflineMachine, succeeded: boolean): Promise<void>;
}

async function sweep(fault: Fault, step: number, tool: Tool): Promise<void> {
  let calls = Infinity;
  // Call 0 has no fault, and counts the calls.
  for (let call = 0; call <= calls; call += step) {
    const machine = new OfflineMachine(call + 1);
    await tool.prepare(machine);
    machine.faultAt(call, fault);
    const ended = await machine.settle(tool.run(machine));
    if (call === 0) calls = machine.calls;
    try {
      if (!('dies' in fault)) expect(ended, 'the tool ends').toBeDefined();
      if (ended !== undefined && 'error' in ended) expectDocumented(ended.error);
      machine.die('kill');
      await tool.check(machine, ended !== undefined && 'value' in ended);
    } catch (error) {
      throw new Error(`${JSON.stringify(fault)} at disk call ${call} of ${calls}: ${String(error)}`, { cause: error });
    }
  }
  expect(calls).toBeGreaterThan(40);
}

function expectDocumented(error: unknown): void {
  if (!(error instanceof CoterieError)) throw error;
  expect(['ERR_STORAGE', 'ERR_NO_SPACE', 'ERR_CORRUPT'], error.message).toContain(error.code);
}

function opens(machine: OfflineMachine): boolean {
  try {
    return machine.storage().inspect() !== undefined;
  } catch (error) {
    expect(error).toMatchObject({ code: 'ERR_CORRUPT' });
    expect(String(error)).toMatch(/a restore into data was interrupted/);
    return false;
  }
}

async function backupBytes(): Promise<Uint8Array> {
  await using store = await openStore({ dir: ':memory:' });
  for (let i = 0; i < keys; i++) await store.put(`k${i}`, 'v'.repeat(12_000));
  const chunks: Uint8Array[] = [];
  const write = (chunk: Uint8Array, _encoding: string, done: () => void): void => {
    chunks.push(chunk);
    done();
  };
  await store.backup(new Writable({ write }));
  return Buffer.concat(chunks);
}
