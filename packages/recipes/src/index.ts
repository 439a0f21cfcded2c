/**
 * Coordination recipes for any `Kv`: locks, elections, service discovery, configuration, cron jobs and more.
 *
 * Each factory takes a `Kv` and stores its keys under `~recipes/`. It uses no resources until one of its recipes is
 * used.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import type { Kv } from '@coterie/kv';
 * import { createCounters, createIds } from '@coterie/recipes';
 *
 * export async function register(kv: Kv): Promise<number> {
 *   await using ids = createIds(kv).block('user', { size: 100 });
 *   await ids.ready();
 *   await createCounters(kv).counter('users').add(1);
 *   return ids.next();
 * }
 * ```
 */
export type { Barrier } from './barriers/barrier.js';
export { createBarriers, type Barriers } from './barriers/create-barriers.js';
export type { DoubleBarrier, Round } from './barriers/double-barrier.js';
export type { Latch } from './barriers/latch.js';
export type { CacheLoader, CacheOptions, CacheStore } from './cache/cache-options.js';
export { createCache, type Cache } from './cache/create-cache.js';
export type { AuditAnchor, AuditOptions, AuditVerification } from './config/audit.js';
export type { ConfigClient } from './config/client/client.js';
export type { ConfigInstance } from './config/client/instances.js';
export type { ConfigSubscription } from './config/client/listeners.js';
export type { Assignment } from './config/client/live-state.js';
export type { ConfigClientOptions } from './config/client/open-client.js';
export type { ConfigView } from './config/client/view.js';
export type { ConfigChange } from './config/content.js';
export {
  createConfig,
  type ConfigCentre,
  type ConfigNamespaceOptions,
  type ConfigOptions,
  type ConfigPolicyOptions,
} from './config/create-config.js';
export type { Draft, PublishOptions } from './config/draft.js';
export type { AutoRollback, AutoRollbackOptions } from './config/gray/auto-rollback.js';
export type { Gray, GrayCallOptions, GrayInfo } from './config/gray/gray.js';
export type { GrayOptions, Grays } from './config/gray/grays.js';
export type { ConfigTarget, GrayRule } from './config/gray/rules.js';
export { configLimits } from './config/limits.js';
export type { ConfigNamespace, HistoryOptions, RollbackOptions, RotateOptions } from './config/namespace.js';
export type { Authorize, AuthorizeDetails, ConfigAction } from './config/policy.js';
export type { ConfigItems, Release } from './config/release.js';
export type { DraftInfo, SavedDrafts } from './config/saved-drafts.js';
export type { StandardSchema } from './config/schema.js';
export type { ConfigCipher } from './config/secrets.js';
export type { AuditEntry } from './config/storage/audit-entry.js';
export type { ReleaseInfo } from './config/storage/records.js';
export { formatConfig, parseConfig, type ConfigFormat, type ParsedConfig } from './config/formats/config-file.js';
export { configFileLimits, type ImportWarning } from './config/formats/document.js';
export {
  createConfigHandler,
  type ConfigHandler,
  type ConfigHandlerOptions,
  type ConfigRequestHook,
} from './config/http/create-handler.js';
export {
  createCounters,
  type Counter,
  type CounterBounds,
  type Counters,
  type Sequence,
} from './counters/create-counters.js';
export { createCron, type Cron } from './cron/create-cron.js';
export type { JobOptions } from './cron/job-options.js';
export { createRunCoordinator, type RunCoordinator } from './cron/run-coordinator.js';
export type { EndedRun } from './cron/run-history.js';
export type { CronJob, CronRun } from './cron/scheduled-job.js';
export { createElections, type Elections } from './elections/create-elections.js';
export type { Election } from './elections/election.js';
export type { Lead } from './elections/lead.js';
export type { Leader } from './elections/observe.js';
export type { WorkOptions } from './elections/run-while-leader.js';
export { createIds, type Ids, type IdsOptions } from './ids/create-ids.js';
export type { IdBlock, IdBlockOptions } from './ids/id-block.js';
export type { BackgroundOptions } from './kernel/background.js';
export type { FencedKv } from './kernel/fenced-kv.js';
export type { SessionOptions } from './kernel/sessions.js';
export type { RecipeClock } from './kernel/system-clock.js';
export { createRateLimiter, type RateLimiter } from './limiter/create-rate-limiter.js';
export type { TakeResult } from './limiter/key-limiter.js';
export type { RateLimiterOptions } from './limiter/limiter-options.js';
export type { Acquirer } from './locks/acquirer.js';
export { createLocks, type Locks, type Mutex, type MutexOptions } from './locks/create-locks.js';
export type { Held, Lock } from './locks/lock.js';
export type { LockState, SemaphoreState } from './locks/observe.js';
export type { Acquired } from './locks/release.js';
export type { RwLock, WriteLock } from './locks/rw-lock.js';
export type { PermitOptions, Semaphore } from './locks/semaphore.js';
export type { QueueJob } from './queues/attempt.js';
export type { QueueCounts, QueueCountsOptions } from './queues/count-jobs.js';
export { createQueue, type Queue } from './queues/create-queue.js';
export type { QueueDrainOptions } from './queues/drain-jobs.js';
export type { FailedJob } from './queues/failed-jobs.js';
export type { QueueJobStatus } from './queues/job-status.js';
export type { ListedJob, QueueListOptions, QueueListState } from './queues/list-jobs.js';
export type { AddedJob } from './queues/producer.js';
export type {
  FailedJobOptions,
  FailedJobsOptions,
  QueueBackoff,
  QueueJobOptions,
  QueueOptions,
  QueueRetryOptions,
  QueueWorkerOptions,
} from './queues/queue-options.js';
export { UnrecoverableError } from './queues/unrecoverable-error.js';
export type { QueueWorker } from './queues/worker.js';
export type { Balancer, PickHints, PickOutcome } from './registry/balancers/balancer.js';
export { consistentHash, sticky, subset } from './registry/balancers/hash.js';
export { leastPending, peakEwma } from './registry/balancers/load.js';
export { random, roundRobin, weighted } from './registry/balancers/plain.js';
export { zoneAware, type ZoneOptions } from './registry/balancers/zone.js';
export type { CallAttempt, CallServiceOptions } from './registry/calls/caller.js';
export { resilience, type Resilience } from './registry/calls/resilience.js';
export { createRegistry, type Registry, type ServiceOptions } from './registry/create-registry.js';
export type { InstanceDescription } from './registry/description.js';
export type { Check, ProbeOptions } from './registry/health/check.js';
export type { Instance, InstanceStatus } from './registry/instance.js';
export type { DrainOptions, Registration } from './registry/registration.js';
export type { Pick } from './registry/pick.js';
export type { PickOptions, Service } from './registry/service.js';
export { createSingletons, type Singletons } from './singletons/create-singletons.js';
export type { MethodName, ServedCall } from './singletons/methods.js';
export type { MethodsOf, Singleton } from './singletons/singleton.js';
export { createTopics, type Topic, type Topics, type TopicsOptions } from './topics/create-topics.js';
export type { TopicMessage, TopicSubscription } from './topics/message.js';
export type { SubscribeOptions, TopicOptions } from './topics/topic-options.js';
