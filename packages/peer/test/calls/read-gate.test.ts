import { expect, it } from 'vitest';
import { ReadGate } from '../../src/calls/read-gate.js';
import { RestartBarrier } from '../../src/replica/restart-barrier.js';
import type { Replica } from '../../src/replica/replica.js';

const empty = { hardState: { term: 0, vote: 0, commit: 0 }, start: { index: 0, term: 0 }, entries: [] };

it('shows no earlier state than this process has shown, when the state was built anew from an older one', async () => {
  const life = { shownRevision: 0, stage: { name: 'starting', replica: undefined, refusal: undefined } as const };
  const gate = new ReadGate(life, undefined as never, 1000);
  const asked: number[] = [];
  const replica = (revision: number): Replica =>
    ({
      node: { appliedIndex: 1 },
      before: new RestartBarrier(empty, 0),
      machine: { revision, waitForRevision: (wanted: number) => Promise.resolve(void asked.push(wanted)) },
    }) as unknown as Replica;
  const local = { consistency: 'serializable' } as const;
  await gate.pass('get', replica(770), local, {});
  life.shownRevision = 771;
  await gate.pass('get', replica(770), local, {});
  await gate.pass('get', replica(770), { ...local, minRevision: 900 }, {});
  await gate.pass('get', replica(771), local, {});
  expect(asked).toEqual([771, 900]);
});
