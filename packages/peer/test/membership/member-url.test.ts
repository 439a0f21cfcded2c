import { expect, test } from 'vitest';
import { isSameUrl } from '../../src/membership/member-url.js';

test('a non-ASCII host name stays valid after V8 optimizes the URL check', () => {
  let refused = 0;
  for (let n = 0; n < 100_000; n++) if (!isSameUrl('ws://münchen:7001', 'ws://münchen:7001/')) refused++;
  expect(refused).toBe(0);
});
