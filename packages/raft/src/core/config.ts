import { CoterieError } from '@coterie/errors';
import type { CoreConfig } from './ready.js';

/** Priorities are only compared, so a small range is enough. */
export const leaderPriorityMax = 100;

/** The hard limit on append messages in flight to one follower. */
const inflightMessagesMax = 2 ** 31 - 1;

/**
 * The default configuration of a core: all protections on, and limits that keep a peer under about 100 MiB.
 *
 * The driver decides the length of a tick. With 100 ms, the election timeout is 1 to 2 s.
 */
export const defaultCoreConfig: CoreConfig = {
  electionTicks: 10,
  heartbeatTicks: 1,
  preVote: true,
  checkQuorum: true,
  stepDownOnRemoval: true,
  maxAppendBytes: 256 * 1024,
  // Once batching fills the pipe, a deeper pipeline only adds queueing (hashicorp/raft #541), so bytes are the main
  // limit. It is well below the point where a link drops messages, which would force a resend of all later ones.
  maxInflightMessages: 256,
  maxInflightBytes: 4 * 1024 * 1024,
  maxUncommittedBytes: 64 * 1024 * 1024,
  maxCommittedBytes: 4 * 1024 * 1024,
  maxUnappliedBytes: 192 * 1024 * 1024,
  group: 0,
  leasePromiseMs: 0,
  leaderPriority: 0,
};

const positiveFields = [
  'electionTicks',
  'heartbeatTicks',
  'maxAppendBytes',
  'maxInflightMessages',
  'maxInflightBytes',
  'maxUncommittedBytes',
  'maxCommittedBytes',
] as const;

/** Typed by the interface, so that a new field cannot be forgotten here. */
const fields: Readonly<Record<keyof CoreConfig, true>> = {
  electionTicks: true,
  heartbeatTicks: true,
  preVote: true,
  checkQuorum: true,
  stepDownOnRemoval: true,
  maxAppendBytes: true,
  maxInflightMessages: true,
  maxInflightBytes: true,
  maxUncommittedBytes: true,
  maxCommittedBytes: true,
  maxUnappliedBytes: true,
  group: true,
  leasePromiseMs: true,
  leaderPriority: true,
  trustConfChanges: true,
  tellsOfSnapshots: true,
  slowLinks: true,
  memoryBytes: true,
};

function refuse(argument: string, message: string): never {
  throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument });
}

/**
 * Validates a configuration.
 *
 * @returns the same configuration
 * @throws CoterieError ERR_INVALID_ARGUMENT naming the invalid or unknown field
 */
export function validateCoreConfig(config: CoreConfig): CoreConfig {
  for (const field of Object.keys(config)) {
    if (!Object.hasOwn(fields, field)) refuse(field, `there is no field '${field}' in the configuration of a core`);
  }
  for (const field of positiveFields) {
    const value: unknown = config[field];
    if (!Number.isSafeInteger(value) || (value as number) <= 0) {
      refuse(field, `${field} must be a positive integer, got ${String(value)}`);
    }
  }
  // Heartbeats at or above the election timeout would let every follower campaign against a live leader.
  if (config.electionTicks <= config.heartbeatTicks) {
    refuse(
      'electionTicks',
      `electionTicks ${config.electionTicks} must exceed heartbeatTicks ${config.heartbeatTicks}`,
    );
  }
  if (config.maxInflightMessages > inflightMessagesMax) {
    refuse('maxInflightMessages', `maxInflightMessages must be at most ${inflightMessagesMax}`);
  }
  const { leasePromiseMs = 0, leaderPriority = 0 } = config;
  if (!Number.isSafeInteger(leasePromiseMs) || leasePromiseMs < 0) {
    refuse('leasePromiseMs', `leasePromiseMs must be a non-negative integer, got ${String(leasePromiseMs)}`);
  }
  if (!Number.isSafeInteger(leaderPriority) || leaderPriority < 0 || leaderPriority > leaderPriorityMax) {
    refuse('leaderPriority', `leaderPriority must be an integer from 0 to ${leaderPriorityMax}`);
  }
  for (const field of ['memoryBytes', 'maxUnappliedBytes'] as const) {
    const value = config[field];
    if (value !== undefined && (!Number.isSafeInteger(value) || value < 0)) {
      refuse(field, `${field} must be a non-negative integer, got ${String(value)}`);
    }
  }
  if (!Number.isSafeInteger(config.group) || config.group < 0) {
    refuse('group', `group must be a non-negative integer, got ${String(config.group)}`);
  }
  for (const field of ['preVote', 'checkQuorum', 'stepDownOnRemoval'] as const) {
    if (typeof config[field] !== 'boolean') refuse(field, `${field} must be a boolean`);
  }
  return config;
}
