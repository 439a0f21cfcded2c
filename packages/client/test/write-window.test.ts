import { decodeCommand } from '@coterie/kv/commands';
import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { memberCapabilities, type SessionEvent } from '@coterie/session';
import { expect, it } from 'vitest';
import type { MemberLink } from '../src/ports.js';
import { RemoteEngine } from '../src/remote-engine.js';

const nothing = () => undefined;
const value = new Uint8Array(256 * 1024);

function feed<T>(first: T) {
  const items = [first];
  let wake: () => void = nothing;
  const next = async () => {
    if (items.length === 0) await new Promise<void>((resolve) => (wake = resolve));
    return items.splice(0);
  };
  return {
    stream: { next, close: nothing },
    push: (item: T) => {
      items.push(item);
      wake();
    },
  };
}

/** A client in virtual time. Its only member loses every write while `losing` is set. */
function world(options: { requestTimeoutMs?: number; patient?: boolean } = {}) {
  const time = new VirtualTime();
  const { clock, turns } = new ProcessTime(time, () => false);
  const member = { losing: true, refusing: false, backlogBytes: 0, last: 0, received: [] as number[], messages: 0 };
  const news = feed({
    name: 'a',
    state: 'ready',
    leader: 'a',
    members: [],
    featureLevel: 6,
    history: null,
    capabilities: memberCapabilities,
  });
  const session = feed<SessionEvent>({ kind: 'state', last: 0, outcomes: [] });
  const submit = ({ commands }: { commands: Uint8Array[] }) => {
    member.messages++;
    for (const command of commands.map(decodeCommand)) {
      if (command.kind === 'openSession')
        session.push({ kind: 'opened', nonce: command.nonce, session: 7, last: 0, full: false });
      if (command.kind !== 'write') continue;
      member.received.push(command.sequence);
      if (member.refusing) session.push({ kind: 'refused', sequence: command.sequence, reason: 'overloaded' });
      if (member.losing || command.sequence !== member.last + 1) continue;
      const outcome = { kind: 'put', revision: ++member.last + 1 } as never;
      session.push({ kind: 'settled', session: 7, sequence: member.last, outcome });
    }
  };
  const link = {
    ...{ url: 'a', member: 'a', closed: new Promise(nothing), close: nothing },
    engine: {
      news: () => news.stream,
      session: () => session.stream,
      submit,
      status: () => Promise.resolve({}),
      lease: () => Promise.resolve(undefined),
    },
    get backlogBytes() {
      return member.backlogBytes;
    },
  } as unknown as MemberLink;
  const logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
  const engine = new RemoteEngine(
    { clock, scheduler: turns, random: () => 0.4, logger, lasting: nothing, dial: () => Promise.resolve(link) },
    { urls: ['a'], requestTimeoutMs: 60_000, idleTimeoutMs: 300_000, ...options },
  );
  const pass = async (ms: number) => {
    const until = time.now + ms;
    do await new Promise((resolve) => setImmediate(resolve));
    while (time.step(until));
  };
  const done: number[] = [];
  const put = (count: number) => {
    for (let at = 0; at < count; at++)
      void engine.write({ kind: 'put', key: 'k', value, lease: 0, prev: false } as never, {}).then(() => done.push(at));
  };
  /** Settles ever larger bursts, until the client allows more in flight than its send window. */
  const warmUp = async () => {
    for (let count = 1; count <= 32; count *= 2) {
      put(count);
      await pass(100);
      for (let at = 0; at < count; at++) {
        const sequence = ++member.last;
        session.push({ kind: 'settled', session: 7, sequence, outcome: { kind: 'put', ok: true, revision: sequence } });
      }
      await pass(50);
    }
    member.received.length = done.length = 0;
  };
  return { engine, member, session, pass, put, done, warmUp };
}

it('sends writes that are issued together in one message, in order', async () => {
  const { member, pass, put, warmUp } = world();
  await warmUp();
  member.messages = 0;
  put(3);
  await pass(1);
  expect([member.messages, member.received]).toEqual([1, [1, 2, 3].map((n) => member.last + n)]);
});

it('resends a full window that was lost, and sends nothing beyond it', async () => {
  const { member, pass, put, done, warmUp } = world();
  await warmUp();
  put(48);
  await pass(4_000);
  expect(Math.max(...member.received)).toBe(member.last + 32);
  member.losing = false;
  await pass(10_000);
  expect(done).toHaveLength(48);
});

it('does not send an add with a TTL to a cluster below its level, and continues with later writes', async () => {
  const { engine, member, pass, put, done } = world();
  member.losing = false;
  const failed = engine.write({ kind: 'add', key: 'n', delta: 1, ttlMs: 1_000 }, {}).catch((e: unknown) => e);
  put(1);
  await pass(4_000);
  expect(await failed).toMatchObject({ code: 'ERR_FEATURE_LEVEL', level: 7, supported: 6, outcome: 'not-applied' });
  expect([member.received, done]).toEqual([[1], [0]]);
});

it('does not resend a write after its timeout', async () => {
  const { engine, member, pass } = world();
  const failed = engine
    .write({ kind: 'put', key: 'k', value, prev: false }, { timeoutMs: 200 })
    .catch((e: unknown) => e);
  await pass(300);
  expect(await failed).toMatchObject({ code: 'ERR_TIMEOUT', outcome: 'unknown' });
  member.received.length = 0;
  await pass(5_000);
  expect(member.received).toEqual([]);
});

it('retries without a growing backoff while its member refuses writes', async () => {
  const { member, pass, put, done } = world();
  member.refusing = true;
  put(1);
  await pass(4_000);
  Object.assign(member, { refusing: false, losing: false });
  await pass(200);
  expect(done).toHaveLength(1);
});

it.each([
  [true, 'fulfilled'],
  [false, 'rejected'],
])('restarts the default timeout when an earlier write finishes; patient: %s', async (patient, status) => {
  const { engine, session, pass } = world({ requestTimeoutMs: 6_000, patient });
  // Those beyond the window wait in the queue.
  const writes = Array.from({ length: 200 }, () => engine.write({ kind: 'put', key: 'k', value, prev: false }, {}));
  const results = Promise.allSettled(writes);
  for (let sequence = 1; sequence <= 200; sequence++) {
    await pass(35);
    session.push({ kind: 'settled', session: 7, sequence, outcome: { kind: 'put', ok: true, revision: sequence } });
  }
  expect((await results).at(-1)?.status).toBe(status);
});

it('regains its full write window after its session has ended with writes in flight', async () => {
  const { member, session, pass, put, warmUp } = world();
  await warmUp();
  put(48);
  await pass(200);
  member.received.length = 0;
  session.push({ kind: 'ended', session: 7 });
  await pass(200);
  expect(new Set(member.received).size).toBe(32);
});

it('does not resend while the connection is still sending a window', async () => {
  const { member, pass, put, done, warmUp } = world();
  await warmUp();
  put(32);
  await pass(200);
  member.backlogBytes = 32 * value.length;
  await pass(4_000);
  expect(member.received).toHaveLength(32);
  Object.assign(member, { backlogBytes: 0, losing: false });
  await pass(11_000);
  expect(done).toHaveLength(32);
});
