/** The recipes that simulated clients can use. */
export const recipeNames = [
  'mutex',
  'read-write lock',
  'semaphore',
  'election',
  'barrier',
  'double barrier',
  'latch',
  'cron',
  'singleton',
  'registry',
  'registry outage',
  'deletion',
  'cache',
  'rate limiter',
  'topic',
  'job results',
  'job drains',
  'job queue',
] as const;

export type RecipeName = (typeof recipeNames)[number];
