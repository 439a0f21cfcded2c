import { CoterieError } from '@coterie/errors';
import type { WriteRequest } from '@coterie/kv/commands';
import type { Exceeded } from '../apply/quota/quotas.js';
import { beyondQuota } from '../apply/quota/refusing-quota.js';
import type { Proposer } from '@coterie/session';
import { whyNoSpace, type SpaceTakers } from './why-no-space.js';

/** A member's log and state machine, which every write has to go through. */
interface WayOfWrites extends SpaceTakers {
  readonly machine: SpaceTakers['machine'] & { readonly overloaded: boolean };
  readonly log: SpaceTakers['log'] & { readonly backlogBytes?: number };
}

/** Log bytes that wait for the disk; beyond it no command is taken. */
const logBacklogBytesMax = 32 << 20;

/**
 * Whether the store or the log keep up no more: then nothing is taken, be it from here or sent on by another member.
 */
export function isBehind({ machine, log }: WayOfWrites): boolean {
  return machine.overloaded || log.outOfSpace || (log.backlogBytes ?? 0) > logBacklogBytesMax;
}

/**
 * Why nothing is written because the disk or the store is behind: a write would only queue up. ERR_NO_SPACE where it is
 * for want of room, which the store feels only when its memory is full; otherwise ERR_OVERLOADED.
 *
 * @param behind whether something else in front of them is full
 */
export function whyBehind(way: WayOfWrites, behind: boolean): CoterieError | undefined {
  if (!behind && !isBehind(way)) return undefined;
  const noSpace = way.log.outOfSpace || way.machine.overloaded ? whyNoSpace(way) : undefined;
  if (noSpace !== undefined)
    return new CoterieError('ERR_NO_SPACE', { message: noSpace.message, cause: noSpace, outcome: 'not-applied' });
  return new CoterieError('ERR_OVERLOADED', {
    message: 'the disk or the store cannot keep up',
    outcome: 'not-applied',
  });
}

/** Who would take the write. */
export interface WriteTaker {
  readonly proposer: Pick<Proposer, 'open' | 'whyFull'>;
  readonly machine: { quotaRefusing(request: WriteRequest): Exceeded | undefined };
}

/**
 * Why this process refuses a write before it becomes an entry of the log, if it does: ERR_OVERLOADED where too many are
 * open, ERR_NO_SPACE where a quota would refuse it. What is under way may make room, or take it, before this write
 * would apply: then apply decides.
 */
export function whyRefuseWrite({ proposer, machine }: WriteTaker, request: WriteRequest): CoterieError | undefined {
  const full = proposer.whyFull();
  if (full !== undefined || proposer.open > 0) return full;
  const exceeded = machine.quotaRefusing(request);
  return exceeded === undefined ? undefined : beyondQuota(exceeded);
}
