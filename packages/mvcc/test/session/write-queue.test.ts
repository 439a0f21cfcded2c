import { CoterieError } from '@coterie/errors';
import { describe, expect, test } from 'vitest';
import type { WriteRequest } from '@coterie/kv/commands';
import type { CallControl } from '@coterie/kv';
import { WriteQueue, type WriteQueueOptions } from '@coterie/session';
import { settle, VirtualClock } from '../machine/virtual-clock.js';

const put = (key: string, bytes = 1): WriteRequest => ({
  kind: 'put',
  key,
  value: new Uint8Array(bytes),
  prev: false,
});
const renewal: WriteRequest = { kind: 'renewLeases', leases: [{ id: 1, generation: 1 }] };
const nameOf = (request: WriteRequest): string => (request.kind === 'put' ? request.key : request.kind);

/** A queue in front of a fake proposer with limited capacity, whose writes the test completes. */
function setUp(options: Partial<WriteQueueOptions> = {}) {
  const clock = new VirtualClock();
  const taken: { name: string; control: CallControl; answer: () => void }[] = [];
  const said: string[] = [];
  const way = { room: 1, refusal: undefined as CoterieError | undefined };
  const overloaded = new CoterieError('ERR_OVERLOADED', { message: 'full', outcome: 'not-applied' });
  const line = new WriteQueue({
    clock,
    turns: { defer: (fn) => void Promise.resolve().then(fn) },
    whyRefuse: () => way.refusal ?? (way.room > 0 ? undefined : overloaded),
    take: (request, control) => {
      way.room--;
      return new Promise((resolve) => {
        const answer = (): void => {
          way.room++;
          resolve({ kind: 'put', ok: true, revision: 1 });
        };
        taken.push({ name: nameOf(request), control, answer });
      });
    },
    ...options,
  });
  const write = (request: WriteRequest, control?: CallControl): void => {
    line.write(request, control).then(
      () => said.push(`${nameOf(request)} done`),
      (error: unknown) =>
        said.push(`${nameOf(request)} ${(error as CoterieError).code} ${(error as CoterieError).outcome}`),
    );
  };
  const pass = async (ms: number): Promise<void> => {
    clock.advance(ms);
    await settle();
  };
  return { clock, taken, said, way, line, write, pass, names: () => taken.map(({ name }) => name) };
}

test.each([
  [10, 'sent', ['add'], []],
  [9, 'refused', [], ['add ERR_FEATURE_LEVEL not-applied']],
])(
  'a write that needs feature level 10 waits for the member to catch up, and at level %i is then %s',
  async (reached, _, ...result) => {
    let level = 1;
    let caughtUp!: () => void;
    const catchUp = () => new Promise<void>((resolve) => (caughtUp = resolve));
    const { said, write, pass, names } = setUp({ featureLevel: () => level, catchUp });
    write({ kind: 'add', key: 'n', delta: 1, ttlMs: 1_000, restartTtl: true });
    await pass(5_000);
    expect([names(), said]).toEqual([[], []]);
    level = reached;
    caughtUp();
    await pass(0);
    await pass(3_100);
    expect([names(), said]).toEqual(result);
  },
);

test.each([
  ['for about 3 s in a new cluster', 1, []],
  ['for at most 300 ms in an existing cluster', 9, ['later']],
])('a write that waits for feature level 10 blocks later writes %s', async (_, level, taken) => {
  const { write, pass, names } = setUp({ featureLevel: () => level });
  write({ kind: 'add', key: 'n', delta: 1, ttlMs: 1_000, restartTtl: true });
  write(put('later'));
  await pass(0);
  await pass(300);
  expect(names()).toEqual(taken);
  await pass(3_100);
  expect(names()).toEqual(['later']);
});

test('a write that needs feature level 10 is sent once an upgraded cluster raises its level', async () => {
  let level = 9;
  const { write, pass, names } = setUp({ featureLevel: () => level });
  write({ kind: 'add', key: 'n', delta: 1, ttlMs: 1_000, restartTtl: true });
  await pass(0);
  await pass(1_000);
  level = 10;
  await pass(10);
  expect(names()).toEqual(['add']);
});

test('an optional add does not wait for its level, and does not use up the wait of other writes', async () => {
  let level = 9;
  const { said, write, pass, names } = setUp({ featureLevel: () => level });
  const add = { kind: 'add', key: 'n', delta: 0, ttlMs: 1_000, restartTtl: true } as const;
  write({ kind: 'txn', compare: [], success: [{ ...add, optional: true }], failure: [] });
  write(add);
  await pass(0);
  await pass(1_000);
  expect([names(), said]).toEqual([[], ['txn ERR_FEATURE_LEVEL not-applied']]);
  level = 10;
  await pass(10);
  expect(names()).toEqual(['add']);
});

describe('writes that wait for capacity', () => {
  test('are submitted in call order, and a new write does not overtake them', async () => {
    const { taken, said, way, line, write, pass, names } = setUp();
    for (const key of ['a', 'b', 'c']) write(put(key));
    expect([names(), line.size]).toEqual([['a'], 2]);
    way.room = 1;
    // There is capacity for this write, but earlier ones are waiting.
    write(put('d'));
    expect(names()).toEqual(['a']);
    for (const at of [0, 1, 2, 3]) {
      taken[at]!.answer();
      await pass(10);
    }
    expect(names()).toEqual(['a', 'b', 'c', 'd']);
    expect(said).toEqual(['a done', 'b done', 'c done', 'd done']);
    expect(line.size).toBe(0);
  });

  test('are submitted when capacity becomes free, even if no earlier write completes', async () => {
    const { way, write, pass, names } = setUp();
    way.room = 0;
    write(put('a'));
    way.room = 1;
    await pass(10);
    expect(names()).toEqual(['a']);
  });

  test('are overtaken by lease renewals', async () => {
    const { taken, write, pass, names } = setUp();
    for (const key of ['a', 'b', 'c']) write(put(key));
    write(renewal);
    taken[0]!.answer();
    await pass(10);
    expect(names()).toEqual(['a', 'renewLeases']);
    // When a submitted write completes, the next one starts without waiting for a timer.
    taken[1]!.answer();
    await settle();
    expect(names()).toEqual(['a', 'renewLeases', 'b']);
  });

  test.each<WriteRequest>([
    renewal,
    { kind: 'attachLease', id: 1, renew: true },
    { kind: 'revokeLease', id: 1, generation: 0, urgent: true },
  ])('are overtaken by an urgent $kind, even when the queue is full', async (request) => {
    const { taken, said, write, pass, names } = setUp({ limits: { waitingWrites: 2 } });
    for (const key of ['a', 'b', 'c']) write(put(key));
    for (let at = 0; at < 3; at++) write(request);
    taken[0]!.answer();
    await pass(10);
    expect(names()).toEqual(['a', request.kind]);
    expect(said.filter((each) => each.includes('ERR_OVERLOADED'))).toHaveLength(1);
  });

  test("are not overtaken by a later lease revocation from the lease's holder", async () => {
    const { taken, write, pass, names } = setUp();
    for (const key of ['a', 'b']) write(put(key));
    write({ kind: 'revokeLease', id: 1, generation: 1 });
    taken[0]!.answer();
    await pass(10);
    expect(names()).toEqual(['a', 'b']);
  });

  test('fail with ERR_OVERLOADED at their timeout, or are submitted with the remaining time', async () => {
    const { taken, said, write, pass } = setUp({ requestTimeoutMs: 100 });
    write(put('a'));
    write(put('short'), { timeoutMs: 50 });
    write(put('usual'));
    write(put('long'), { timeoutMs: 300 });
    write(put('endless'), { timeoutMs: 0 });
    await pass(60);
    expect(said).toEqual(['short ERR_OVERLOADED not-applied']);
    await pass(60);
    expect(said.slice(1)).toEqual(['usual ERR_OVERLOADED not-applied']);
    taken[0]!.answer();
    await pass(10);
    expect(taken[1]).toMatchObject({ name: 'long', control: { timeoutMs: 170 } });
    await pass(1e6);
    taken[1]!.answer();
    await settle();
    expect(taken[2]).toMatchObject({ name: 'endless', control: { timeoutMs: 0 } });
  });

  test('time out with ERR_NO_LEADER if there is no leader', async () => {
    const { said, way, write, pass } = setUp({ requestTimeoutMs: 100, leaderKnown: () => false });
    way.room = 0;
    write(put('a'));
    await pass(100);
    expect(said).toEqual(['a ERR_NO_LEADER not-applied']);
  });

  test('restart a default timeout whenever the queue advances, with the patient option', async () => {
    const { taken, said, write, pass } = setUp({ requestTimeoutMs: 100, patient: true });
    for (const key of ['a', 'b', 'c', 'd']) write(put(key));
    write(put('told'), { timeoutMs: 100 });
    for (const at of [0, 1]) {
      await pass(70);
      taken[at]!.answer();
      await pass(10);
    }
    expect(said).toEqual(['a done', 'told ERR_OVERLOADED not-applied', 'b done']);
    await pass(90);
    expect(said).toHaveLength(3);
    await pass(20);
    expect(said.slice(3)).toEqual(['d ERR_OVERLOADED not-applied']);
  });

  test('do not restart a default timeout when the queue advances without a leader', async () => {
    const { taken, said, way, write, pass } = setUp({ requestTimeoutMs: 100, patient: true, leaderKnown: () => false });
    for (const key of ['a', 'b', 'c']) write(put(key));
    await pass(60);
    way.room = 1;
    await pass(20);
    expect(taken[1]!.control.timeoutMs).toBeLessThanOrEqual(40);
    await pass(40);
    expect(said).toEqual(['c ERR_NO_LEADER not-applied']);
  });

  test('do not restart a default timeout when lease renewals overtake them', async () => {
    const full = new CoterieError('ERR_OVERLOADED', { message: 'full', outcome: 'not-applied' });
    const whyRefuse = (request: WriteRequest) => (request.kind === 'put' ? full : undefined);
    const { said, write, pass } = setUp({ requestTimeoutMs: 100, patient: true, whyRefuse });
    write(put('a'));
    for (let n = 0; n < 5; n++) {
      write(renewal);
      await pass(40);
    }
    expect(said).toEqual(['a ERR_OVERLOADED not-applied']);
  });

  test('fail without waiting for their timeout when the disk is full', async () => {
    const { said, way, write, pass } = setUp();
    way.room = 0;
    write(put('a'));
    way.refusal = new CoterieError('ERR_NO_SPACE', { message: 'full disk', outcome: 'not-applied' });
    await pass(10);
    write(put('b'));
    await settle();
    expect(said).toEqual(['a ERR_NO_SPACE not-applied', 'b ERR_NO_SPACE not-applied']);
  });

  test('are rejected when their signal aborts or the queue closes', async () => {
    const { clock, said, way, line, write } = setUp();
    way.room = 0;
    const abort = new AbortController();
    write(put('a'), { signal: abort.signal });
    write(put('b'));
    abort.abort();
    await settle();
    expect(said).toEqual(['a ERR_ABORTED not-applied']);
    line.close();
    write(put('c'));
    await settle();
    expect(said.slice(1)).toEqual(['b ERR_CLOSED not-applied', 'c ERR_CLOSED not-applied']);
    expect(clock.timers).toBe(0);
  });

  test('are refused with ERR_OVERLOADED beyond waitingWrites or waitingBytes', async () => {
    const { said, way, write } = setUp({ limits: { waitingWrites: 3, waitingBytes: 1000 } });
    way.room = 0;
    for (const key of ['a', 'b', 'c', 'd']) write(put(key));
    await settle();
    expect(said).toEqual(['d ERR_OVERLOADED not-applied']);
    const other = setUp({ limits: { waitingWrites: 3, waitingBytes: 1000 } });
    other.way.room = 0;
    for (const key of ['a', 'b']) other.write(put(key, 1000));
    await settle();
    expect(other.said).toEqual(['b ERR_OVERLOADED not-applied']);
  });
});
