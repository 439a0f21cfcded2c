/**
 * The keys and records that recipes store, for tools that inspect them. It is internal to Coterie's packages.
 *
 * @packageDocumentation
 */
export type { NamespaceDraft } from './config/draft.js';
export { impliedType, jsonTypeOf } from './config/formats/implied-type.js';
export { exactNumber } from './config/formats/numbers.js';
export { configArea, keysOf as configKeysOf } from './config/storage/keys.js';
export { placeOfJob } from './cron/job-place.js';
export type { JobState } from './cron/job-state.js';
export type { RunRecord } from './cron/run-history.js';
export { timesOf } from './cron/times.js';
export { areaOf, escaped, keyOf, unescaped } from './kernel/names.js';
export { queueStateOf, type Ticket } from './kernel/queue.js';
export { alone, limitOf, permits, readersOrWriter } from './kernel/rules.js';
export { cancelJob } from './queues/cancel-job.js';
export { queuePlaceOf } from './queues/create-queue.js';
export { decodeJob, type JobHead, type QueuePlace } from './queues/job-record.js';
export { failedStatus, getStoredJob } from './queues/job-status.js';
export { listStoredJobs } from './queues/list-jobs.js';
export { urlOf, type InstanceRecord } from './registry/instance.js';
export { instanceKeys, instancesOf } from './registry/keys.js';
