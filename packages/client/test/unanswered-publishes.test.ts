// Crosses each way to lose a connection with each way to get the next one, in virtual time. The takeovers of real
// processes always end in a new host, so they cannot show that a publish fails where no gap would report its loss.
import { CoterieError } from '@coterie/errors';
import { KvRoot, type KvEngine } from '@coterie/kv';
import { channelSourceSymbol, type ChannelReceiver, type ChannelRecord } from '@coterie/kv/parts';
import { VirtualTime } from '@coterie/raft/testing';
import { describe, expect, test } from 'vitest';
import { RemoteChannels, type RemoteChannelsParts } from '../src/remote-channels.js';

const nothing = () => undefined;
const timeoutMs = 1_000;
/** The machine's time when the worker starts. Hubs report their start in the machine's time. */
const originMs = 50_000;

/** A worker of a shared peer, whose members are scripted. */
function sharedWorker() {
  const time = new VirtualTime();
  const { clock: own, turns: scheduler } = time.process(() => false);
  const clock = Object.assign(own, { originMs });
  const answered: string[] = [];
  const outcomes: Record<string, string> = {};
  const state = { isBusy: false, answers: true };
  let receiver: ChannelReceiver;
  let onLink: (link: object) => void;
  const pool = {
    link: () => new Promise((resolve) => (onLink = resolve)),
    listen: nothing,
    awaiting: () => nothing,
    enter: () => (state.isBusy = true),
    leave: () => (state.isBusy = false),
  };
  const parts = { pool, ports: { clock, scheduler, home: 'host' }, reads: { pause: nothing }, revision: () => 0 };
  const source = new RemoteChannels({ ...parts, timeoutMs, patient: true } as unknown as RemoteChannelsParts);
  const kv = new KvRoot({ [channelSourceSymbol]: source } as unknown as KvEngine, { clock, scheduler });

  async function pass(ms: number): Promise<void> {
    const untilMs = time.now + ms;
    do await new Promise((resolve) => setImmediate(resolve));
    while (time.step(untilMs));
  }

  function send({ name }: ChannelRecord): boolean {
    if (!state.answers) return true;
    answered.push(name);
    receiver.accepted();
    return true;
  }

  /** @param hubStartedMs undefined for a member of 0.9.0 */
  async function reach(url: string, hubStartedMs: number | undefined): Promise<void> {
    const connect = async (next: ChannelReceiver) => {
      receiver = next;
      return { hubStartedMs, send, flush: nothing, close: nothing };
    };
    state.answers = true;
    onLink({ url, closed: new Promise(nothing), hostedChannels: { connect } });
    await pass(10);
  }

  async function publish(name: string, options?: { signal: AbortSignal }): Promise<void> {
    kv.publish(name, '', options).then(
      () => (outcomes[name] = 'resolved'),
      (error: unknown) => {
        const { code, outcome } = error as CoterieError;
        outcomes[name] = `${code}, ${outcome}`;
      },
    );
    await pass(10);
  }

  async function disconnect(): Promise<void> {
    receiver.lost(new CoterieError('ERR_CLOSED', { message: 'the connection has ended' }));
    await pass(10);
  }

  return { answered, outcomes, state, pass, reach, publish, disconnect, machineMs: () => originMs + time.now };
}

const firstStartMs = originMs - 5_000;

/** Leaves two messages unanswered on each side of `nextStartMs`, and one more unsent. */
async function afterBreak(url: string, options?: { signal: AbortSignal }) {
  const worker = sharedWorker();
  await worker.publish('first');
  await worker.reach(url, firstStartMs);
  worker.state.answers = false;
  for (const name of ['early 1', 'early 2']) await worker.publish(name, options);
  const nextStartMs = worker.machineMs();
  for (const name of ['late 1', 'late 2']) await worker.publish(name, options);
  await worker.disconnect();
  await worker.publish('unsent');
  return { ...worker, nextStartMs };
}

const outcomesWith = (outcome: string) => ({
  ...Object.fromEntries(['early 1', 'early 2', 'late 1', 'late 2'].map((name) => [name, outcome])),
  first: 'resolved',
  unsent: 'resolved',
});
const unknown = 'ERR_NO_LEADER, unknown';

describe.each(['directly', 'after another member'])('a worker that reaches a host %s', (way) => {
  async function reconnect(worker: Awaited<ReturnType<typeof afterBreak>>, hubStartedMs: number | undefined) {
    if (way !== 'directly') {
      // The start of another member shows nothing about the host.
      await worker.reach('other member', worker.machineMs());
      await worker.disconnect();
      await worker.publish('return');
    }
    await worker.reach('host', hubStartedMs);
  }
  const returned = way === 'directly' ? {} : { return: 'resolved' };

  test('sends again, in order, only the messages that it published since the start of a new host', async () => {
    const worker = await afterBreak('host');
    await reconnect(worker, worker.nextStartMs);
    expect(worker.outcomes).toEqual({ ...outcomesWith('resolved'), ...returned });
    const rest = way === 'directly' ? ['late 1', 'late 2', 'unsent'] : ['unsent', 'late 1', 'late 2', 'return'];
    expect([worker.answered, worker.state.isBusy]).toEqual([['first', ...rest], false]);
  });

  test.each([
    ['the host is the same', 'host', firstStartMs, unknown],
    ['another member has left them unanswered', 'other member', originMs, unknown],
    ['the host is of 0.9.0', 'host', undefined, unknown],
    ['the host has a clock of its own', 'host', originMs + 3_600_000, 'ERR_TIMEOUT, unknown'],
  ])('fails its unanswered messages, and repeats none, if %s', async (_, lost, hubStartedMs, outcome) => {
    const worker = await afterBreak(lost);
    await reconnect(worker, hubStartedMs);
    await worker.pass(timeoutMs);
    expect(worker.outcomes).toEqual({ ...outcomesWith(outcome), ...returned });
    expect([worker.answered, worker.state.isBusy]).toEqual([['first', 'unsent', ...Object.keys(returned)], false]);
  });
});

test('messages that wait for a host time out, although another member accepts later ones', async () => {
  const worker = await afterBreak('host');
  await worker.reach('other member', originMs);
  for (let ms = 0; ms < timeoutMs; ms += 100) await worker.publish('later').then(() => worker.pass(90));
  expect(worker.outcomes).toEqual({ ...outcomesWith('ERR_TIMEOUT, unknown'), later: 'resolved' });
  expect(worker.state.isBusy).toBe(false);
});

test('messages that are aborted while they wait for a host are not sent to it', async () => {
  const cancel = new AbortController();
  const worker = await afterBreak('host', { signal: cancel.signal });
  cancel.abort();
  await worker.reach('host', worker.nextStartMs);
  expect(worker.outcomes).toEqual(outcomesWith('ERR_ABORTED, unknown'));
  expect([worker.answered, worker.state.isBusy]).toEqual([['first', 'unsent'], false]);
});
