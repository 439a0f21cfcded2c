import { getU48, type WriteRequest } from '@coterie/kv/commands';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { expect, it } from 'vitest';
import { Proposer } from '../src/proposer.js';
import type { SessionReplica } from '../src/replica.js';
import { WriteQueue } from '../src/write-queue.js';

const stepMs = 10;
const put: WriteRequest = { kind: 'put', key: 'k', value: new Uint8Array(10_000), prev: false };

/** A session with 800 writers, whose leader applies `perStep` commands every `stepMs`. */
class BusySession {
  perStep = Infinity;
  #writing = false;
  readonly #time = new VirtualTime();
  readonly #proposer: Proposer;
  readonly #queue: WriteQueue;
  #submitted = 0;
  #applied = 0;

  constructor(options: { sentBytesMax?: number } = {}) {
    const { clock, turns } = this.#time.process(() => false);
    const replica = { listen: () => undefined, sessions: { lastSequence: () => 0 } } as unknown as SessionReplica;
    const proposer: Proposer = new Proposer({
      ...{ replica, clock, random: new SeededRandom(1), requestTimeoutMs: 0, ...options },
      submit: (commands) => {
        if (proposer.session !== 0) this.#submitted = Math.max(this.#submitted, getU48(commands.at(-1)!, 8));
        return { ok: true };
      },
    });
    this.#proposer = proposer;
    this.#queue = new WriteQueue({
      ...{ clock, turns, requestTimeoutMs: 0 },
      whyRefuse: (request) => proposer.whyFull(request),
      take: (request, control) => proposer.write(request, control),
    });
    this.start();
    proposer.opened(proposer.nonce!, 1);
  }

  start(): void {
    this.#writing = true;
    const write = (): void => {
      if (this.#writing) void this.#queue.write(put).then(write);
    };
    for (let writer = 0; writer < 800; writer++) write();
  }

  stop(): void {
    this.#writing = false;
  }

  get inFlight(): number {
    return this.#proposer.open;
  }

  async run(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
      const last = Math.min(this.#submitted, this.#applied + this.perStep);
      while (this.#applied < last)
        this.#proposer.settled(1, ++this.#applied, { kind: 'renewLeases', revision: 1, lost: [] });
      await new Promise(setImmediate);
      const until = this.#time.now + stepMs;
      this.#time.schedule(stepMs, () => undefined);
      while (this.#time.step(until));
    }
  }

  /** @returns how long it took, in ms */
  async renew(): Promise<number> {
    const sinceMs = this.#time.now;
    const renewal = { done: false };
    void this.#queue.write({ kind: 'renewLeases', leases: [] }).then(() => (renewal.done = true));
    while (!renewal.done) await this.run(stepMs);
    return this.#time.now - sinceMs;
  }
}

it('keeps writes in the queue while the leader is slow, so that renewals pass them', async () => {
  const session = new BusySession();
  session.perStep = 1;
  await session.run(10_000);
  for (let round = 0; round < 5; round++) expect(await session.renew()).toBeLessThan(800);
  session.perStep = 40;
  await session.run(1000);
  expect(session.inFlight).toBe(800);
});

const sessions = [
  ['a peer', {}],
  ['a remote client', { sentBytesMax: 8 << 20 }],
] as const;

it.each(sessions)('does not queue the renewals of %s behind its first burst', async (_, options) => {
  const session = new BusySession(options);
  session.perStep = 1;
  for (let round = 0; round < 10; round++) expect(await session.renew()).toBeLessThan(800);
});

it.each(sessions)('grows the window of %s quickly, and keeps 1 MiB of it while idle', async (_, options) => {
  const session = new BusySession(options);
  await session.run(300);
  session.perStep = 0;
  await session.run(20);
  expect(session.inFlight).toBe(800);
  session.stop();
  session.perStep = Infinity;
  await session.run(2000);
  session.perStep = 1;
  session.start();
  expect(session.inFlight).toBe(105);
  expect(await session.renew()).toBeLessThan(1_100);
  await session.run(1000);
  expect(await session.renew()).toBeLessThan(800);
});
