import type { SubmitResult } from '@coterie/raft';
import { encodeStamp, featureLevels } from '@coterie/kv/commands';
import type { Proposer } from '@coterie/session';

/** A process that is about to close. */
export interface ClosingHost {
  readonly machine: { readonly featureLevel: number; readonly nextLeaseEndMs: number; logTimeMs(): number };
  readonly proposer: Pick<Proposer, 'session' | 'open' | 'end'>;
  /** The log time of now, where this process knows it. */
  logTimeMs(): number | undefined;
  submit(commands: readonly Uint8Array[]): SubmitResult;
}

/** What is no loss where no lease could outlive it, in ms: a store that is opened for a look writes nothing. */
const lostMsMost = 100;

/**
 * Tells the log that a process goes. Its session ends behind its last write; otherwise it would stay for minutes, and
 * short runs would fill the table. And the entry has a stamp: when all members are closed, the time that has passed
 * since the last one would be forgotten otherwise, and what was to end would end so much later.
 *
 * @returns when the session has ended; without one at once, with what tells whether the stamp is there
 */
export async function closeSession(host: ClosingHost): Promise<() => boolean> {
  const { machine, proposer } = host;
  const before = machine.logTimeMs();
  if (machine.featureLevel >= featureLevels.endings && (proposer.session !== 0 || proposer.open > 0)) {
    await proposer.end();
    return () => true;
  }
  const logTimeMs = host.logTimeMs();
  const lostMs = logTimeMs === undefined ? Infinity : logTimeMs - before;
  if (lostMs === 0 || (lostMs < lostMsMost && machine.nextLeaseEndMs === Infinity)) return () => true;
  const { ok } = host.submit([encodeStamp()]);
  return () => !ok || machine.logTimeMs() > before;
}
