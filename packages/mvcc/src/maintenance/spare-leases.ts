import {
  encodeCloseSession,
  encodeOpenSession,
  encodeTouch,
  encodeWrite,
  replicatedLimits,
} from '@coterie/kv/commands';
import type { MvccStateMachine } from '../machine.js';

const { renewalsPerCommand, sessions: sessionsMax } = replicatedLimits;

/** Every other session has a random nonce. */
const nonce = 'sparing leases..';

/**
 * The commands of an entry that restarts the countdown of every write session, and of every lease that is to be
 * spared. Its stamp may then jump without cost to them. Every release applies these commands.
 *
 * A renewal needs a session, whose id is the index of the entry that opens it. So the entry opens, uses and closes one.
 *
 * @param index the entry's. All earlier commands must have been applied
 * @returns undefined if no session can be opened and closed
 */
export function sparingCommands(
  { sessions, time }: Pick<MvccStateMachine, 'sessions' | 'time'>,
  index: number,
): readonly Uint8Array[] | undefined {
  if (sessions.size >= sessionsMax) return undefined;
  if (sessions.find(nonce) !== undefined) return undefined;
  const commands = time.sessionIds().map((session) => encodeTouch(session, 0));
  commands.push(encodeOpenSession(nonce));
  const spared = time.spared();
  let sequence = 1;
  for (let at = 0; at < spared.length; at += renewalsPerCommand, sequence++) {
    const leases = spared.slice(at, at + renewalsPerCommand);
    commands.push(encodeWrite(index, sequence, sequence, { kind: 'renewLeases', leases }));
  }
  commands.push(encodeCloseSession(index, sequence, sequence));
  return commands;
}
