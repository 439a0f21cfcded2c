import { SeededRandom } from '@coterie/raft/testing';
import * as recipes from '@coterie/recipes';
import { beforeAll, expect, test } from 'vitest';
import * as sessions from '../../src/express-session.js';
import * as keyv from '../../src/keyv.js';
import * as rateLimits from '../../src/rate-limit.js';
import * as socketIo from '../../src/socket.io.js';
import * as unstorage from '../../src/unstorage.js';
import { loadLibraries, scenarios, sweep } from './sweep.js';

const seed = Number(process.env['COTERIE_FUZZ_SEED'] ?? 1);
const titles = Object.keys(scenarios);

beforeAll(loadLibraries);

test.each(titles)('%s, with a sample of the faults', async (title) => {
  const random = new SeededRandom(seed + titles.indexOf(title));
  expect(await sweep(title, (cells) => [1, 2, 3].map(() => random.pick(cells)))).toEqual([]);
});

test('every exported recipe and adapter has a scenario', () => {
  const adapters = Object.keys({ ...sessions, ...keyv, ...rateLimits, ...socketIo, ...unstorage });
  const exported = [...Object.keys(recipes).filter((name) => name.startsWith('create')), ...adapters];
  const covered = ['default', ...titles.map((title) => title.split(':')[0])];
  expect(exported.filter((name) => !covered.includes(name))).toEqual([]);
});
