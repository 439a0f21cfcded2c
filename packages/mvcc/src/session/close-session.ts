import type { SubmitResult } from '@coterie/raft';
import { encodeStamp } from '@coterie/kv/commands';
import type { Proposer } from '@coterie/session';

/** A process that is about to close. */
export interface ClosingHost {
  readonly machine: { readonly nextLeaseEndMs: number; logTimeMs(): number };
  readonly proposer: Pick<Proposer, 'session' | 'open' | 'end'>;
  /** The current log time, if this process knows it. */
  logTimeMs(): number | undefined;
  submit(commands: readonly Uint8Array[]): SubmitResult;
}

/** Without leases, losing less log time than this is harmless, so a briefly opened store writes nothing. */
const lostMsMax = 100;

/**
 * Writes a closing process's last entry. It ends the session after the last write: otherwise the session would last for
 * minutes, and short-lived processes would fill the table.
 *
 * The entry also has a timestamp. If all members close, the time since the previous entry would otherwise be lost, and
 * leases would expire that much later.
 *
 * @returns resolves when the session has ended, or at once without one, with a function that reports whether the
 *   timestamp is applied
 */
export async function closeSession(host: ClosingHost): Promise<() => boolean> {
  const { machine, proposer } = host;
  const before = machine.logTimeMs();
  if (proposer.session !== 0 || proposer.open > 0) {
    await proposer.end();
    return () => true;
  }
  const logTimeMs = host.logTimeMs();
  const lostMs = logTimeMs === undefined ? Infinity : logTimeMs - before;
  if (lostMs === 0 || (lostMs < lostMsMax && machine.nextLeaseEndMs === Infinity)) return () => true;
  const { ok } = host.submit([encodeStamp()]);
  return () => !ok || machine.logTimeMs() > before;
}
