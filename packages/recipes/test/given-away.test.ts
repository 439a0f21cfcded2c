import { createElections, createLocks } from '@coterie/recipes';
import { expect, test } from 'vitest';
import { failure, type Process, threeProcesses } from './world.js';

const ttlMs = 10_000;
const options = ({ clock }: Process) => ({ clock, ttlMs });

// The store gives it to others before its answer is here: that takes as long as the way back.
test('a write lock stops counting as held as soon as its downgrade is sent', async () => {
  const { world, a, b } = threeProcesses();
  const writing = await createLocks(a.kv, options(a)).rw('page').write();
  const next = createLocks(b.kv, options(b)).rw('page').read();
  await world.settle();
  a.fates.push('answer-late');
  const change = writing.downgrade();
  expect((await next).held).toBe(true);
  expect(writing.held).toBe(false);
  a.cut = false;
  const reading = await change;
  expect([writing.held, reading.held]).toEqual([false, true]);
});

test('a leadership stops counting as held as soon as its transfer is sent', async () => {
  const { world, a, b } = threeProcesses();
  const lead = await createElections(a.kv, options(a)).election('billing').campaign();
  const next = createElections(b.kv, options(b)).election('billing').campaign();
  await world.settle();
  a.fates.push('answer-late');
  const handedOver = lead.transferTo('b');
  expect((await next).held).toBe(true);
  expect(lead.held).toBe(false);
  a.cut = false;
  await handedOver;
  expect(lead.signal.aborted).toBe(true);
});

test.each(['lost', 'answer-lost'] as const)(
  'a write lock is released if the outcome of its downgrade is unknown: %s',
  async (fate) => {
    const { world, a, b } = threeProcesses();
    const writing = await createLocks(a.kv, options(a)).rw('page').write();
    const next = createLocks(b.kv, options(b)).rw('page').write();
    await world.settle();
    a.fates.push(fate);
    expect((await failure(writing.downgrade())).code).toBe('ERR_TIMEOUT');
    expect([writing.held, writing.signal.aborted]).toEqual([false, true]);
    expect((await next).held).toBe(true);
  },
);

test('a leader stays the leader if transferTo names no candidate', async () => {
  const { a } = threeProcesses();
  const lead = await createElections(a.kv, options(a)).election('billing').campaign();
  expect((await failure(lead.transferTo('b'))).code).toBe('ERR_CONFLICT');
  expect(lead.held).toBe(true);
});
