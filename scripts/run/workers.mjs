import os from 'node:os';

/** Each worker needs several hundred MB, and the packages' dependencies leave little to build beyond this many. */
const workersMax = 6;

/** How many builds, checks or quick tests run at once. */
export const workers = Math.max(2, Math.min(workersMax, os.availableParallelism()));
