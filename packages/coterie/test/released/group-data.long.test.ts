// Each `groups.br` has a solo peer that was killed. The group `g` of its topic `jobs` has a message in each state, and
// the message's data names that state.
import fs from 'node:fs';
import path from 'node:path';
import { unpack } from '@coterie/test-support/archive';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, test } from 'vitest';
import { createTopics, openPeer } from '../../src/index.js';
import { fixture, releases } from './released-build.mjs';

const newPath = temporaryPaths();
const releasesWithGroups = releases.filter((release) => fs.existsSync(fixture(release, 'groups.br')));

test.concurrent.each(releasesWithGroups)(
  'a consumer group of %s continues with every open message',
  async (release) => {
    const folder = newPath();
    unpack(fixture(release, 'groups.br'), folder);
    const cluster = { id: 'released', solo: true } as const;
    await using peer = await openPeer({ name: 'groups', dataDir: path.join(folder, 'groups'), cluster });
    const topic = createTopics(peer).topic<string>('jobs');

    const expected = ['delayed 2', 'in flight 2', 'returned 2', 'waiting 1'];
    const received: string[] = [];
    for await (const message of topic.subscribe({ group: 'g', maxInFlight: 10, maxAttempts: 2 })) {
      await message.ack();
      if (received.push(`${message.data} ${message.attempt}`) === expected.length) break;
    }
    expect(received.sort()).toEqual(expected);
    await using dead = topic.deadLetters('g').subscribe({ from: 'earliest' });
    expect((await dead.next()).value).toMatchObject({ data: 'dead' });
  },
);
