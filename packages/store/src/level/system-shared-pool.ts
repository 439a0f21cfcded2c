import { randomBytes } from 'node:crypto';
import { systemClock } from '@coterie/kv';
import { ThreadPoolMonitor } from './thread-pool-monitor.js';
import type { SharedPool } from './hedged-read.js';

/** The pool of libuv. */
export const systemSharedPool: SharedPool = {
  clock: systemClock,
  // A trivial job without disk I/O.
  monitor: new ThreadPoolMonitor((done) => randomBytes(1, done)),
};
