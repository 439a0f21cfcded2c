/*
 * Whether a write may enter the log of a replica. A write passes these checks in this order:
 *
 * 1. Its engine: the store or peer has not stopped, replicas have not diverged, and the feature level suffices.
 * 2. `whyBehind`: the disk, the store and the command queue keep up.
 * 3. `whyRefuseWrite`: the session has capacity, and no quota is certain to refuse the write.
 *
 * The `WriteQueue` runs 2 and 3 when the write is first in line, and lets it wait on ERR_OVERLOADED. Resent, forwarded
 * and maintenance commands bypass the queue, so the proposer checks its own capacity again and the log checks
 * `isBehind`. Apply makes the final decision on quotas.
 */
import { CoterieError } from '@coterie/errors';
import type { WriteRequest } from '@coterie/kv/commands';
import type { Proposer } from '@coterie/session';
import { noSpaceError } from '@coterie/wal';
import type { Exceeded } from '../apply/quota/quotas.js';
import { quotaError } from '../apply/quota/refusing-quota.js';

/** The parts of a replica that can find the disk full. */
interface DiskUsers {
  readonly machine: { readonly noSpace: CoterieError | undefined };
  readonly log: { readonly outOfSpace: boolean };
}

/** The parts of a replica that can fall behind. */
interface WritePath extends DiskUsers {
  readonly machine: DiskUsers['machine'] & { readonly overloaded: boolean };
  readonly log: DiskUsers['log'] & { readonly backlogBytes?: number };
}

/** The parts of a replica that accept a write. */
export interface WriteTaker {
  readonly proposer: Pick<Proposer, 'open' | 'whyFull'>;
  readonly machine: { quotaRefusing(request: WriteRequest): Exceeded | undefined };
}

/** No command is accepted while more log bytes than this wait for the disk. */
const logBacklogBytesMax = 32 << 20;

/** Returns ERR_NO_SPACE if the disk has no space for the next log segment or for a checkpoint. */
export function whyNoSpace({ machine, log }: DiskUsers): CoterieError | undefined {
  return log.outOfSpace ? noSpaceError('the disk has no space for the next segment of the log') : machine.noSpace;
}

/** Whether the store or the log cannot keep up. Local writes wait then, and so do the bursts of others. */
export function isBehind({ machine, log }: WritePath): boolean {
  return machine.overloaded || log.outOfSpace || (log.backlogBytes ?? 0) > logBacklogBytesMax;
}

/**
 * Whether the command queue or the log's backlog is half full. A member's own writes wait from then on. They would
 * otherwise take all capacity as it becomes free, and the renewals of clients and other members would be refused.
 */
export function isHalfFull({ log }: WritePath, queuedBytes: number, queueBytes: number): boolean {
  return queuedBytes >= queueBytes / 2 || (log.backlogBytes ?? 0) > logBacklogBytesMax / 2;
}

/**
 * Returns the error for a write while the disk or the store is behind: ERR_NO_SPACE if the cause is a full disk,
 * otherwise ERR_OVERLOADED. A failed checkpoint counts only once the store's memory is full.
 *
 * @param queueFull whether the command queue in front of the log is full
 */
export function whyBehind(path: WritePath, queueFull: boolean): CoterieError | undefined {
  if (!queueFull && !isBehind(path)) return undefined;
  const outcome = 'not-applied';
  const cause = path.log.outOfSpace || path.machine.overloaded ? whyNoSpace(path) : undefined;
  if (cause !== undefined)
    return new CoterieError('ERR_NO_SPACE', { ...cause, message: cause.message, cause, outcome });
  return new CoterieError('ERR_OVERLOADED', { message: 'the disk or the store cannot keep up', outcome });
}

/**
 * Returns ERR_OVERLOADED if too many writes are in flight, or ERR_NO_SPACE if a quota would refuse this one. Quotas are
 * left to apply while other writes are in flight, because those may free or use space first.
 */
export function whyRefuseWrite({ proposer, machine }: WriteTaker, request: WriteRequest): CoterieError | undefined {
  const full = proposer.whyFull(request);
  if (full !== undefined || proposer.open > 0) return full;
  const exceeded = machine.quotaRefusing(request);
  return exceeded === undefined ? undefined : quotaError(exceeded);
}
