import { CoterieError, invariant } from '@coterie/errors';
import { featureLevels, newestFeatureLevel } from '@coterie/kv/commands';
import { drawGenerationGap } from '@coterie/mvcc';
import { completeNodeOptions, type AppendBatch } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import { append, withLog } from '../data-dir/member-log.js';
import type { PeerStorage } from '../data-dir/storage.js';
import { noTransport } from '../network/member-transport.js';
import { Replica, type SystemPorts } from '../replica/replica.js';
import { whileLocked } from './read-data-dir.js';

/** How often the member's progress is checked, in ms. */
const pollMs = 5;

/** The end of a log, all of which is in a checkpoint. */
interface Checkpointed {
  readonly snapshot: NonNullable<AppendBatch['snapshot']>;
  readonly revision: number;
}

/**
 * Runs a recovered member offline: it applies its log, drops the sessions and lease generations of the old cluster's
 * clients, and writes a checkpoint.
 *
 * Watches therefore never see the jump of the revisions, and a recovery that cannot be opened fails at once.
 *
 * @param bumpRevisions the jump that the recovery's log entry asks for
 * @returns the revision of the recovered state
 * @throws CoterieError ERR_CORRUPT, ERR_STORAGE; the recovery must then be run again
 */
export async function finishRecovery(storage: PeerStorage, ports: SystemPorts, bumpRevisions: number): Promise<number> {
  return whileLocked(storage, async (identity) => {
    // The log goes first. The change of state below is not in it, so peers that join must get a snapshot instead.
    await truncateLog(storage, identity, await runAlone(storage, identity, ports));
    const gap = drawGenerationGap(ports.random);
    const { revision } = await runAlone(storage, identity, ports, ({ machine }) => {
      // Below this level, apply has ignored the entry with the jump.
      machine.beginHistory(gap, machine.featureLevel < featureLevels.endings ? bumpRevisions : 0);
    });
    invariant(revision > bumpRevisions, 'a recovery makes its jump', { revision, bumpRevisions });
    return revision;
  });
}

/** @param change runs before the entry of this run's election is applied, so the final checkpoint includes it */
async function runAlone(
  storage: PeerStorage,
  identity: Identity,
  ports: SystemPorts,
  change?: (replica: Replica) => void,
): Promise<Checkpointed> {
  const { clock } = ports;
  let failed: Error | undefined;
  const replica = await Replica.open({
    ports,
    storage,
    identity,
    transport: noTransport,
    limits: {},
    featureLevel: newestFeatureLevel,
    options: completeNodeOptions({ trailingEntries: 0, trailingBytes: 0 }),
    requestTimeoutMs: 5000,
    whyPaused: () => new CoterieError('ERR_CLOSED', { message: 'the member is being recovered' }),
    unreadable: () => undefined,
    observer: (event) => {
      if (event.type === 'failed') failed = event.error;
    },
  });
  const { node, machine } = replica;
  try {
    change?.(replica);
    await new Promise<void>((resolve, reject) => {
      const timer = clock.setInterval(() => {
        if (failed === undefined && !(node.isLeader && machine.applied().term === node.status().term)) return;
        clock.clearInterval(timer);
        if (failed === undefined) resolve();
        else reject(failed);
      }, pollMs);
    });
    await machine.checkpointNow();
    const { index, term } = machine.applied();
    if (machine.checkpointIndex < index) {
      const message = 'the recovered state could not be written: check the disk, then run the recovery again';
      throw new CoterieError('ERR_STORAGE', { message, cause: failed ?? machine.noSpace });
    }
    return { snapshot: { index, term, conf: node.status().conf, size: 0 }, revision: machine.revision };
  } finally {
    await replica.close(new CoterieError('ERR_CLOSED', { message: 'the recovery is over' }));
  }
}

/** Makes the log start after the checkpoint, as if that had been received as a snapshot. */
async function truncateLog(storage: PeerStorage, identity: Identity, { snapshot }: Checkpointed): Promise<void> {
  await withLog(storage, identity, (log, { hardState }) =>
    append(log, { seq: 0, snapshot, entries: [], hardState: { ...hardState, commit: snapshot.index }, mustSync: true }),
  );
}
