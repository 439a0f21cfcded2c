import { CoterieError } from '@coterie/errors';
import type { SnapshotStore } from '@coterie/raft';
import type { Store } from '@coterie/store';
import { decodeCluster } from '../apply/state/cluster-codec.js';

/** The last checkpoint as a snapshot, with the configuration that it contains. */
export async function openSnapshot(store: Store): ReturnType<SnapshotStore['openSnapshot']> {
  const { state, meta, source } = await store.openSnapshot();
  const cluster = decodeCluster(state.cluster);
  if (cluster === undefined) {
    await source.close();
    throw new CoterieError('ERR_STORAGE', { message: 'the checkpoint holds no cluster yet: nothing to send' });
  }
  return { meta: { ...meta, conf: cluster.conf }, source };
}
