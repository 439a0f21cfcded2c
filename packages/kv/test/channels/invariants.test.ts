import type { CoterieError } from '@coterie/errors';
import { expect, onTestFinished, test, vi } from 'vitest';
import { HandleChannels } from '../../src/api/channels/handle-channels.js';
import { Outbox } from '../../src/api/channels/outbox.js';
import { KvLifecycle } from '../../src/api/runtime/lifecycle.js';
import { Pacer } from '../../src/api/runtime/pacing.js';
import { systemClock, systemScheduler } from '../../src/api/runtime/system-time.js';
import type { ChannelSource } from '../../src/channels/connection.js';
import { ChannelHub } from '../../src/channels/hub.js';
import { portSource } from '../../src/channels/port-connection.js';
import { ChannelRecord, recordKinds } from '../../src/channels/records.js';
import type { HandledPiece } from '../../src/engine/engine.js';

const nothing = () => undefined;
const ports = { clock: systemClock, turns: systemScheduler };
const unsorted = { set: nothing, delete: nothing, keys: () => [] };
const message = new ChannelRecord(recordKinds.message, 0, 'c');

/** Opens a handle. @returns its `publish` */
function publisherOn(source: ChannelSource): () => Promise<void> {
  const logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
  const lifecycle = new KvLifecycle();
  onTestFinished(() => lifecycle.close());
  const channels = new HandleChannels(source, new Pacer(systemClock, systemScheduler), lifecycle, logger);
  return () => channels.publish(message, {});
}

/** A handle behind a port, whose pieces the test answers. */
function answeredByHand() {
  const answers: ((answer: HandledPiece) => void)[] = [];
  const heads = [[1]];
  const next = () => new Promise<number[]>((resolve) => heads.splice(0).map(resolve));
  const engine = {
    channelFeed: () => ({ next, close: nothing }),
    channelSend: () => new Promise<HandledPiece>((resolve) => answers.push(resolve)),
  };
  return { answers, publish: publisherOn(portSource(engine, ports)) };
}

test('a broken invariant stops the hub and is reported to its owner, but not thrown at a handle', async () => {
  const failed = vi.fn<(error: CoterieError) => void>();
  const lost = vi.fn();
  const hub = new ChannelHub({ ...ports, failed }, unsorted, () => 0);
  const connection = hub.connect({ receive: nothing, accepted: nothing, resume: nothing, lost });
  for (const name of ['a', 'b']) connection.send(new ChannelRecord(recordKinds.name, 1, name));
  await vi.waitFor(() => expect(failed).toHaveBeenCalledOnce());
  const [error] = failed.mock.calls[0]!;
  expect(error.message).toContain('the ids of subscriptions rise');
  expect([lost.mock.calls, hub.routes.size]).toEqual([[[error]], 0]);
});

test('a broken invariant of a handle fails its calls', async () => {
  const hub = new ChannelHub(ports, unsorted, () => 0);
  const publish = publisherOn({ connect: async (receiver) => hub.connect(receiver), timeoutMs: 0 });
  await publish();
  const spy = vi.spyOn(Outbox.prototype, 'checkInvariants').mockImplementation(() => expect.unreachable());
  onTestFinished(() => spy.mockRestore());
  await publish();
  await expect(publish()).rejects.toMatchObject({ code: 'ERR_CORRUPT', outcome: 'not-applied', retryable: false });
  expect(hub.routes.size).toBe(0);
});

test.each([2, -1, 0.5, NaN])('an answer for %d records of one ends the connection', async (records) => {
  const { answers, publish } = answeredByHand();
  const call = publish();
  await vi.waitFor(() => expect(answers).toHaveLength(1), { interval: 1 });
  answers[0]!({ records, refusals: [] });
  await expect(call).rejects.toMatchObject({ code: 'ERR_PROTOCOL', outcome: 'unknown' });
});

test('answers that are out of order end the connection', async () => {
  const { answers, publish } = answeredByHand();
  const calls: Promise<void>[] = [];
  for (const count of [1, 2]) {
    calls.push(publish());
    await vi.waitFor(() => expect(answers).toHaveLength(count), { interval: 1 });
  }
  for (const answer of answers.reverse()) answer({ records: 1, refusals: [] });
  await expect(Promise.all(calls)).rejects.toThrow('the answers are out of order');
});
