import type { Index } from '@coterie/raft';
import {
  snapshotStoreSuite,
  stateMachineSuite,
  type MachineMaker,
  type MachinePlace,
  SeededRandom,
} from '@coterie/raft/testing';
import { describe, it } from 'vitest';
import { encodeOpenSession, encodeWrite } from '@coterie/kv/commands';
import { nodeBackgroundFiles, nodeFileSystem } from '@coterie/wal';
import { MemoryDisk } from '@coterie/wal/testing';
import { MvccStateMachine } from '../../src/machine.js';
import { classicOrderedStores, openLevelStore, type OpenLevelStoreOptions } from '@coterie/store';
import { ModelOrderedStores } from '@coterie/store/testing';
import { settled, tinyLimits } from '../../../store/test/fixture.js';
import { put } from './replica.js';
import { VirtualClock } from './virtual-clock.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();
/** All writes use one session. The first entry with commands opens it, after the entry that lists the members. */
const session = 2;

/** The first command opens the session. Each later entry writes a new key and an existing one. */
function commands(nth: number): readonly Uint8Array[] {
  if (nth === 0) return [encodeOpenSession('0123456789abcdef')];
  const [fresh, again] = [2 * nth - 1, 2 * nth];
  return [
    encodeWrite(session, fresh, fresh, put(`new-${nth}`)),
    encodeWrite(session, again, again, put(`old-${nth % 5}`)),
  ];
}

async function stateOf(machine: MvccStateMachine): Promise<string> {
  const range = { range: { start: '' }, limit: 0, reverse: false, keysOnly: false, countOnly: false };
  return JSON.stringify([machine.stateHash(), await machine.range(range)]);
}

type Place = Omit<OpenLevelStoreOptions, 'minAppliedIndex' | 'defer'>;

async function open(place: Place, defer: (fn: () => void) => void, logStart: Index) {
  const store = await openLevelStore({ ...place, defer, minAppliedIndex: logStart });
  const machine = new MvccStateMachine({ store, clock: new VirtualClock(), scheduler: { defer } });
  return { machine, snapshots: machine };
}

const limits = { ...tinyLimits, checkpointOperations: 60 };
let places = 0;

const onDisk: MachineMaker<MvccStateMachine> = {
  async place(): Promise<MachinePlace<MvccStateMachine>> {
    const directory = fresh();
    const place = { directory, files: nodeFileSystem, background: nodeBackgroundFiles, limits };
    return { open: (logStart) => open({ ...place, ordered: classicOrderedStores }, setImmediate, logStart) };
  },
  commands,
  stateOf,
};

const onSimulatedDisk: MachineMaker<MvccStateMachine> = {
  async place(): Promise<MachinePlace<MvccStateMachine>> {
    const random = new SeededRandom(++places);
    let life = 0;
    /** A crash cancels the pending callbacks of the process. */
    const later = (fn: () => void): void => {
      const mine = life;
      setImmediate(() => mine === life && fn());
    };
    const disk = new MemoryDisk({ random, schedule: (_ms, fn) => later(fn) });
    const ordered = new ModelOrderedStores(later);
    const place = { directory: '/data', files: disk.files, background: disk.background, limits, ordered };
    return {
      open: (logStart) => open(place, later, logStart),
      async crash() {
        // A crashed process must not continue from a promise that was already resolved.
        await settled();
        life++;
        disk.crash();
        ordered.crash(() => random.nextInt(2) === 0);
      },
    };
  },
  commands,
  stateOf,
};

describe('MvccStateMachine on LevelDB and a real disk', () => {
  stateMachineSuite(onDisk, it);
  snapshotStoreSuite(onDisk, it);
});

describe('MvccStateMachine on a simulated disk', () => {
  stateMachineSuite(onSimulatedDisk, it);
  snapshotStoreSuite(onSimulatedDisk, it);
});
