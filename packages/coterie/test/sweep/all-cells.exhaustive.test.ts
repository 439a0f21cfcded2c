import { beforeAll, expect, test } from 'vitest';
import { loadLibraries, scenarios, sweep } from './sweep.js';

beforeAll(loadLibraries);

test.each(Object.keys(scenarios))('%s, with each fault at each call', { timeout: 300_000 }, async (title) => {
  expect(await sweep(title)).toEqual([]);
});
