import { EventEmitter } from 'node:events';
import { setImmediate as iteration } from 'node:timers/promises';
import { serialize } from 'node:v8';
import { connectEngine, serveEngine } from '@coterie/kv';
import { describe, expect, it } from 'vitest';
import { BatchLink, type LinkEvents } from '../../src/thread/batch-link.js';
import { ForwardedLogger, unsentLogsMax } from '../../src/thread/forwarded-logger.js';

/** One end of a port. Its batches wait in `inbox` while its thread is `blocked`. */
class End extends EventEmitter {
  other!: End;
  blocked = false;
  readonly inbox: unknown[] = [];
  readonly sizes: number[] = [];

  postMessage(batch: unknown): void {
    this.other.inbox.push(structuredClone(batch));
    this.sizes.push(serialize(batch).length);
  }

  deliver(): void {
    if (!this.blocked) for (const batch of this.inbox.splice(0)) this.emit('message', batch);
  }
}

function linked(events: { readonly near?: LinkEvents; readonly far?: LinkEvents } = {}) {
  const [nearEnd, farEnd] = [new End(), new End()];
  [nearEnd.other, farEnd.other] = [farEnd, nearEnd];
  const [near, far] = [new BatchLink(nearEnd, events.near), new BatchLink(farEnd, events.far)];
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- each test has its own messages
  const received: any[] = [];
  const open = (id: number, urgent = false) => {
    far.channel(id).on('message', (message) => received.push(message));
    return near.channel(id, urgent);
  };
  const run = async (iterations: number): Promise<void> => {
    for (let done = 0; done < iterations; done++) {
      await iteration();
      nearEnd.deliver();
      farEnd.deliver();
    }
  };
  return { near, far, nearEnd, farEnd, received, open, run };
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

describe('a link between threads', () => {
  it('posts the messages of one event-loop iteration as one batch, in order across channels', async () => {
    const { nearEnd, farEnd, received, open, run } = linked();
    const channels = [open(1), open(2)];
    for (const n of upTo(100)) channels[n % 2]!.postMessage(n);
    await run(5);
    expect(received).toEqual(upTo(100));
    expect([nearEnd.sizes.length, farEnd.sizes.length]).toEqual([1, 0]);
  });

  it('spreads a burst over event-loop iterations, and lets urgent messages overtake it', async () => {
    const { received, open, run } = linked();
    const [ordinary, urgent] = [open(1), open(2, true)];
    for (const n of upTo(5000)) ordinary.postMessage(n);
    await run(1);
    expect(received).toHaveLength(1024);
    urgent.postMessage('renewal');
    await run(20);
    expect(received.indexOf('renewal')).toBe(1024);
    expect(received.filter((each) => each !== 'renewal')).toEqual(upTo(5000));
    expect([ordinary.unsent, ordinary.unsentBytes]).toEqual([0, 0]);
  });

  it('sends at most about 1 MiB to a blocked thread, and queues the rest', async () => {
    const { nearEnd, farEnd, open, run } = linked();
    farEnd.blocked = true;
    const channel = open(1);
    for (const n of upTo(40)) {
      channel.postMessage({ n, value: new Uint8Array(100_000) });
      await run(1);
    }
    expect(nearEnd.sizes.reduce((sum, size) => sum + size)).toBeLessThan(1_200_000);
    expect(channel.unsentBytes).toBeGreaterThan(2_800_000);
  });

  it("copies a view without the large or shared buffer behind it, and leaves the caller's data alone", async () => {
    const { nearEnd, received, open, run } = linked();
    const view = new Uint8Array(new ArrayBuffer(1 << 20), 100, 3).fill(7);
    const shared = new Uint8Array(new SharedArrayBuffer(2)).fill(8);
    const message = { list: [{ view }], shared, pooled: Buffer.from('ab'), nan: NaN };
    open(1).postMessage(message);
    await run(1);
    shared.fill(0);
    expect(nearEnd.sizes[0]).toBeLessThan(Buffer.poolSize + 1000);
    const [{ list, ...got }] = received;
    expect([...list[0].view, ...got.shared, ...got.pooled]).toEqual([7, 7, 7, 8, 8, 97, 98]);
    expect(message.list[0]!.view).toBe(view);
    expect([view.length, message.pooled.toString()]).toEqual([3, 'ab']);
  });

  it('delivers only the newest value given to setLatest, before the messages of the same batch', async () => {
    const { near, received, open, run } = linked({ far: { onLatest: (value) => received.push(value) } });
    open(1).postMessage('result');
    for (const status of ['old', 'new']) near.setLatest(status);
    await run(2);
    expect(received).toEqual(['new', 'result']);
  });

  it('is settled once the other end confirms all messages, and then sends nothing more', async () => {
    const { near, nearEnd, farEnd, open, run } = linked();
    open(1).postMessage('sent earlier');
    await run(3);
    near.confirm(true);
    expect(near.settled).toBe(false);
    await run(10);
    expect(near.settled).toBe(true);
    expect([nearEnd.sizes.length, farEnd.sizes.length]).toEqual([2, 1]);
  });

  it('fails only the call whose request or result cannot be cloned', async () => {
    const { near, far, run } = linked();
    const echo = { call: async (request: unknown) => (request === 'function' ? () => undefined : request) };
    const surface = { call: 'read' } as const;
    serveEngine(echo, far.channel(1), { surface });
    const { engine } = connectEngine<typeof echo>(near.channel(1), { surface });
    const results = Promise.allSettled([1, Symbol('s'), 'function', 2].map((request) => engine.call(request)));
    await run(5);
    expect((await results).map((each) => (each.status === 'fulfilled' ? each.value : each.reason.code))).toEqual([
      1,
      'ERR_INVALID_ARGUMENT',
      'ERR_STORAGE',
      2,
    ]);
  });
});

it("the forwarded logger drops records while the application's thread is blocked, and logs how many", async () => {
  const { farEnd, received, open, run } = linked({ near: { onProgress: () => logger.reportDropped() } });
  const logger: ForwardedLogger = new ForwardedLogger(open(1));
  farEnd.blocked = true;
  for (const n of upTo(5000)) {
    logger.info({ n }, 'record');
    if (n % 500 === 0) await run(1);
  }
  farEnd.blocked = false;
  await run(10);
  const records = received.map(({ request }) => request);
  const kept = records.filter(({ level }) => level === 'info').length;
  expect(kept).toBe(1024 + unsentLogsMax);
  expect(records.at(-1)).toMatchObject({ level: 'warn', fields: { dropped: 5000 - kept } });
});
