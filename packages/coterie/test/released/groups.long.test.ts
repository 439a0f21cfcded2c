import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import * as current from '../../src/index.js';
import { importRelease } from './import-release.js';
import { releasesWithBuilds } from './released-build.mjs';

const cluster = { id: 'released', secret: 'the secret of this test' };
const next = async (subscription: current.TopicSubscription<number>) =>
  (await subscription.next()).value as current.TopicMessage<number>;

describe.each(releasesWithBuilds)('a consumer group that is shared with %s', (release) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-groups-'));
  const builds = { current, released: current };
  beforeAll(async () => {
    builds.released = await importRelease(release, folder);
  });
  afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

  describe.each(['current', 'released'] as const)('on a %s member', (member) => {
    const opened: { close(): Promise<void> }[] = [];
    const topics = {} as Record<keyof typeof builds, current.Topics>;
    beforeAll(async () => {
      const [port] = await freePorts(1);
      const url = `ws://127.0.0.1:${port!}`;
      const listen = { port: port! };
      const peer = await builds[member].openPeer({
        name: 'a',
        dataDir: ':memory:',
        listen,
        cluster: { ...cluster, peers: { a: url } },
      });
      opened.push(peer);
      await peer.ready();
      for (const name of ['current', 'released'] as const) {
        const client = await builds[name].connect({ urls: [url], cluster });
        opened.unshift(client);
        topics[name] = builds[name].createTopics(client);
      }
    });
    afterAll(async () => {
      for (const each of opened) await each.close();
    });

    test.each([1, 10])('delivers each message once with maxInFlight %i', async (maxInFlight) => {
      const name = `once-${maxInFlight}`;
      const both = [topics.current.topic<number>(name), topics.released.topic<number>(name)];
      const numbers = [...Array(60).keys()];
      for (const n of numbers) await both[n % 2]!.publish(n);
      const received: number[] = [];
      const stop = new AbortController();
      const work = async (topic: current.Topic<number>): Promise<void> => {
        for await (const message of topic.subscribe({ group: 'g', maxInFlight, signal: stop.signal })) {
          received.push(message.data);
          await message.ack();
          if (received.length === numbers.length) stop.abort();
        }
      };
      await Promise.all([...both, ...both, ...both].map(work));
      expect(maxInFlight === 1 ? received : received.sort((a, b) => a - b)).toEqual(numbers);
    });

    test.each([
      ['current', 'released'],
      ['released', 'current'],
    ] as const)('hands messages over from a %s to a %s subscriber', async (from, to) => {
      const [first, second] = [topics[from].topic<number>(from), topics[to].topic<number>(from)];
      for (const n of [0, 1, 2, 3]) await first.publish(n);
      const leaving = first.subscribe({ group: 'g' });
      const refused = await next(leaving);
      await using staying = second.subscribe({ group: 'g', maxAttempts: 2 });
      const waiting = next(staying);
      await refused.nack({ delayMs: 100 });
      const nacked = await waiting;
      expect(nacked).toMatchObject({ data: 0, attempt: 2 });
      await nacked.ack();

      expect(await next(leaving)).toMatchObject({ data: 1, attempt: 1 });
      await leaving.close();
      const closed = await next(staying);
      expect(closed).toMatchObject({ data: 1, attempt: 2 });
      await closed.ack();

      await using slow = first.subscribe({ group: 'g', ackTimeoutMs: 100 });
      expect(await next(slow)).toMatchObject({ data: 2, attempt: 1 });
      const expired = await next(staying);
      expect(expired).toMatchObject({ data: 2, attempt: 2 });
      await expired.nack();
      expect((await next(staying)).data).toBe(3);
      await using dead = first.deadLetters('g').subscribe({ from: 'earliest' });
      expect((await next(dead)).data).toBe(2);
    });
  });
});
