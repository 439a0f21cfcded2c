import { tryHostPeer } from '@coterie/peer';
import { test } from 'vitest';
import { testAllCells } from './all-cells.js';
import { cellsOf, interruptions } from './cells.js';
import { everyStep, interruptReads } from './interrupt-reads.js';
import { currentBuild } from './worlds.js';

testAllCells('shared peer');

test.each(interruptions)(
  "%s at every page boundary: each read in the host's thread is complete or fails",
  (interruption) =>
    interruptReads(cellsOf('shared peer', interruption), everyStep('midway'), { ...currentBuild, tryHostPeer }),
  180_000,
);
