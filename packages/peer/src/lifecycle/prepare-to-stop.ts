import { featureLevels } from '@coterie/kv/commands';
import { closeSession } from '@coterie/mvcc';
import type { Clock } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { PeerStorage } from '../data-dir/storage.js';
import { tryTransfer } from '../replica/leadership-transfer.js';
import type { Replica } from '../replica/replica.js';

/** What is needed of the peer. */
interface Leaving {
  readonly storage: Pick<PeerStorage, 'leaving'>;
  readonly ports: { readonly clock: Clock };
  readonly options: { readonly electionTimeoutMs: number };
}

/** How often it is looked whether what was said is applied. */
const pollMs = 5;

/**
 * What a member does for the others before it stops: it tells the log that it goes, and a leader lets another one lead.
 * Where nobody leads, or too few are left, that is not waited for longer than an election timeout. And whoever opens
 * its directory next waits for it.
 *
 * @param replica left out where none serves
 * @param timeoutMs for all of it
 */
export async function prepareToStop(
  replica: Replica | undefined,
  parts: Leaving,
  deadlines: Deadlines,
  timeoutMs: number,
): Promise<void> {
  parts.storage.leaving();
  if (replica === undefined) return;
  const { node, machine, proposer } = replica;
  const { clock } = parts.ports;
  const begunMs = clock.now();
  const ms = Math.min(timeoutMs / 2, parts.options.electionTimeoutMs);
  const waitFor = async (done: () => boolean): Promise<void> => {
    const leftMs = Math.max(1, ms - (clock.now() - begunMs));
    await deadlines
      .until('the end of the session', {}, leftMs, pollMs, () => done() || node.leader === 0)
      .catch(() => undefined);
  };
  // A new leader may still be raising the feature level to one at which its session can be ended.
  const mayRise = (): boolean => node.isLeader && machine.featureLevel < featureLevels.endings && proposer.open > 0;
  if (mayRise()) await waitFor(() => !mayRise());
  let said = (): boolean => false;
  void closeSession(replica).then((isSaid) => (said = isSaid));
  await waitFor(() => said());
  if (node.isLeader) await tryTransfer(node, parts, deadlines, timeoutMs - (clock.now() - begunMs));
}
