import type { StateMachine } from '@coterie/raft';
import { SeededRandom, snapshotStoreSuite, stateMachineSuite, type MachineMaker } from '@coterie/raft/testing';
import { MemoryDisk } from '@coterie/wal/testing';
import { describe, expect, test } from 'vitest';
import { durableMachine } from '../src/durable-machine.js';

const states = new WeakMap<StateMachine, () => string>();
const random = new SeededRandom(1);

const maker: MachineMaker = {
  async place() {
    const disk = new MemoryDisk({ random, schedule: (_ms, fn) => setImmediate(fn) });
    disk.files.mkdir('data');
    let machine: StateMachine;
    return {
      async open(logStart) {
        let text = '';
        const functions = {
          apply: (command: Buffer) => (text += command.toString('utf8', 0, 20)),
          snapshot: () => text,
          restore: (bytes: Buffer) => (text = bytes.toString()),
          limits: { snapshotEntries: 20 },
        };
        const opened = durableMachine(functions, { files: disk.files, dir: 'data', defer: setImmediate }, logStart);
        machine = opened.machine;
        states.set(machine, () => text);
        return opened;
      },
      async crash() {
        disk.crash();
        await machine.close();
      },
    };
  },
  commands: (nth, index) => [Buffer.from(`${nth},`), Buffer.from(`${index};`)],
  stateOf: async (machine) => states.get(machine)!(),
};

describe('the state machine port', () => void stateMachineSuite(maker, test));
describe('the snapshot store port', () => void snapshotStoreSuite(maker, test));

test('takes a snapshot after 64 MiB of commands', async () => {
  const { machine, snapshots } = await (await maker.place()).open(0);
  const conf = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  machine.applyCluster({ index: 1, term: 1 }, { conf, members: [] });
  const commands = Array<Buffer>(64).fill(Buffer.alloc(1 << 20));
  machine.apply({ index: 2, term: 1, stampMs: 1, wallMs: 0, commands });
  machine.logDurable(2);
  await expect.poll(async () => (await snapshots.openSnapshot()).meta.index, { timeout: 20_000 }).toBe(2);
});
