import { idle, withKvMethod } from './shared-parts.mjs';

/** @typedef {import('./mutants.mjs').Mutant} Mutant */

/** @type {Mutant['world']} */
const world = { ...idle, remotes: 1, simulatedMs: 15_000, recipeClients: 8, recipesUsed: ['job queue'] };

/** @type {Mutant['world']} */
const drained = { ...world, recipesUsed: ['job drains'] };

/** A drain whose transaction for each job is changed. @type {(change: (removal: any) => object) => Mutant['broken']} */
const withRemovals = (change) => (drainJobs) => (place, opts) => {
  const txn = (/** @type {{ success: any[] }} */ { success }, /** @type {unknown} */ limits) =>
    place.kv.txn({ success: success.map((removal) => ({ ...removal, parts: change(removal.parts) })) }, limits);
  return drainJobs(withKvMethod(place, 'txn', txn), opts);
};

/** Bugs of the job queue. @type {readonly Mutant[]} */
export const queueMutants = [
  {
    name: 'job-completed-by-anyone',
    place: ['recipes/queues/claim', 'Claim'],
    broken: (Claim) =>
      function (context, ...rest) {
        const txn = (/** @type {object} */ spec, /** @type {unknown} */ opts) =>
          context.view.txn({ ...spec, compare: [] }, opts);
        return new Claim({ ...context, view: { txn } }, ...rest);
      },
    why: "a completion does not compare the job's holder, so a worker that has lost the job commits its effects too",
    seed: 122108651,
    world,
  },
  {
    name: 'job-deleted-with-its-lease',
    place: ['kv/command/job-key', 'returnedKey'],
    broken: (returnedKey) => (key) => (key.includes('/running/') ? undefined : returnedKey(key)),
    why: "the end of a worker's lease deletes its running jobs like any other keys",
    seed: 2,
    world,
  },
  {
    name: 'job-inferred-from-its-name',
    place: ['mvcc/apply/lease/lease-table', 'LeaseTable.isJob'],
    broken: () => () => true,
    why: "an application's key with the name of a job comes back when its lease ends",
    seed: 1,
    world: { ...idle, simulatedMs: 15_000, paceMs: 40, leaseClients: 4 },
  },
  {
    name: 'job-delay-ignored',
    place: ['recipes/queues/queue-options', 'jobSettings'],
    broken: (jobSettings) => (opts, defaults) => ({ ...jobSettings(opts, defaults), delayMs: 0 }),
    why: 'a delayed job is added as a waiting one',
    seed: 1,
    world,
  },
  {
    name: 'job-numbered-backwards',
    place: ['kv/command/job-key', 'numberedKey'],
    broken: (numberedKey) => (key, revision, index) => numberedKey(key, revision, 0xffff - index),
    why: 'the jobs of one transaction are claimed in reverse order',
    seed: 1,
    world,
  },
  {
    name: 'job-claimed-while-paused',
    place: ['recipes/queues/job-claims', 'JobClaims'],
    broken: (JobClaims) =>
      function (context, ...rest) {
        const { kv } = context.place;
        const txn = (/** @type {object} */ spec, /** @type {unknown} */ opts) => kv.txn({ ...spec, compare: [] }, opts);
        return new JobClaims({ ...context, place: withKvMethod(context.place, 'txn', txn) }, ...rest);
      },
    why: 'a claim does not compare the pause key, so a busy worker goes on after a pause',
    seed: 1,
    world,
  },
  {
    name: 'job-drained-although-claimed',
    place: ['recipes/queues/drain-jobs', 'drainJobs'],
    broken: withRemovals((removal) => ({ ...removal, compare: [] })),
    why: 'a drain does not compare the job that it has read, so it counts a running job and frees its id',
    seed: 122108651,
    world: drained,
  },
  {
    name: 'job-drained-without-its-id',
    place: ['recipes/queues/drain-jobs', 'drainJobs'],
    broken: withRemovals((removal) => ({ ...removal, success: removal.success.slice(0, 1) })),
    why: 'a drain leaves the ids of its jobs in use',
    seed: 1,
    world: drained,
  },
  {
    name: 'job-drained-although-newer',
    place: ['recipes/queues/job-record', 'revisionOfOrder'],
    broken: () => () => 0,
    why: 'a drain of delayed jobs also removes the jobs that were added after its call',
    seed: 1,
    world: drained,
  },
];
