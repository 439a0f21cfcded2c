import { expect, test } from 'vitest';
import type { PeerStatus } from '../src/api/engine.js';
import { peerKeepsValues } from '../src/calls/kept-values.js';

test.each([
  [{ state: 'ready' }, false],
  [{ state: 'starting' }, undefined],
  [{ state: 'ready', catchingUp: { entries: 900 } }, undefined],
])('a peer with the status %j trusts a level below 10 only if it cannot be outdated', (status, atLevel9) => {
  const keeps = (featureLevel: number, supportedLevel: number) =>
    peerKeepsValues({ ...status, featureLevel } as PeerStatus, supportedLevel);
  expect([1, 9, 10].map((level) => keeps(level, 10))).toEqual([undefined, atLevel9, true]);
  expect([1, 9].map((level) => keeps(level, 9))).toEqual([false, false]);
});
