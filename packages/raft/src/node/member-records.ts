import { CoterieError } from '@coterie/errors';
import { decodeConfChange, encodeConfChange, resolveIds } from '../core/conf-change.js';
import type { ConfState, Entry, NodeId } from '../core/messages.js';
import type { ConfChange } from '../core/ready.js';
import type { MemberRecord } from '../ports/state-machine.js';
import { decodeCommandList, encodeCommandList } from './entry-batch.js';

/** The context of a membership change: for each step, the record of the member that it adds, if any. */
function encodeMemberContext(records: readonly (Uint8Array | undefined)[]): Uint8Array {
  return encodeCommandList(records.map((record) => record ?? new Uint8Array(0)));
}

/**
 * Encodes a membership change. It rejects changes that could not be applied, because every member would stop at that
 * entry on every start.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function encodeMemberChange(change: ConfChange, records: readonly (Uint8Array | undefined)[]): Uint8Array {
  if (records.length > change.steps.length) {
    const message = `${records.length} records for ${change.steps.length} steps`;
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'records' });
  }
  if (change.steps.filter(({ id }) => id === 0).length > 1) {
    const message = 'an entry has one index, so one change adds one member of id 0 at most';
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'steps' });
  }
  return encodeConfChange(change, encodeMemberContext(records));
}

/** Decodes a membership change and resolves id 0. @throws CoterieError ERR_CORRUPT */
export function decodeMemberChange(entry: Entry): { readonly change: ConfChange; readonly context: Uint8Array } {
  const { change, context } = decodeConfChange(entry.data);
  return { change: resolveIds(change, entry.index), context };
}

/** The member records after a change, with those of added members and without those of removed ones. */
export function nextMembers(
  members: readonly MemberRecord[],
  change: ConfChange,
  context: Uint8Array,
  conf: ConfState,
): readonly MemberRecord[] {
  const byId = new Map<NodeId, Uint8Array>(members.map((member) => [member.id, member.data]));
  const records = context.length === 0 ? [] : decodeCommandList(context);
  if (records.length > change.steps.length) {
    throw new CoterieError('ERR_CORRUPT', { message: 'a membership change carries more records than steps' });
  }
  change.steps.forEach((step, i) => {
    const data = records[i];
    if (step.op !== 'remove' && data !== undefined && data.length > 0) byId.set(step.id, data.slice());
  });
  const present = new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext]);
  return [...byId]
    .filter(([id]) => present.has(id))
    .sort(([a], [b]) => a - b)
    .map(([id, data]) => ({ id, data }));
}
