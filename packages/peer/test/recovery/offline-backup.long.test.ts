import { openStore, restoreStore } from '@coterie/mvcc';
import { SeededRandom } from '@coterie/raft/testing';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { Readable } from 'node:stream';
import { afterEach, expect, test } from 'vitest';
import { inspectDataDir } from '../../src/index.js';
import { backUpOffline } from '../../src/offline/offline-backup.js';
import { PeerCluster } from '../e2e/processes/peer-cluster.js';
import { endProcesses } from '../e2e/processes/peer-process.js';

const fresh = temporaryPaths();
const names = ['a', 'b', 'c'];

afterEach(async () => expect(await endProcesses()).toEqual([]));

/** Chosen as the manual says: by term, and then by index. */
async function newestDataDir(cluster: PeerCluster): Promise<string> {
  const dataDirs = names.map((name) => cluster.dataDir(name));
  const logs = await Promise.all(
    dataDirs.map(async (dataDir) => ({ ...(await inspectDataDir({ dataDir })), dataDir })),
  );
  return logs.sort((a, b) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex)[0]!.dataDir;
}

async function keysInOfflineBackup(dataDir: string): Promise<string[]> {
  const dir = fresh();
  await backUpOffline(dataDir, {}, (chunks) => restoreStore(Readable.from(chunks), { dir }));
  await using store = await openStore({ dir });
  return (await store.range({ prefix: 'round' })).entries.map(({ key }) => key);
}

test.each([1, 2])(
  'after all members were killed, the offline backup of the newest has every acknowledged write (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    await using cluster = await PeerCluster.of(names, { requestTimeoutMs: 30_000 });
    const acknowledged: string[] = [];
    for (let round = 0; round < 4; round++) {
      await cluster.startReady();
      // The member that is killed first misses the writes. It may be the leader.
      if (random.chance(0.5)) await cluster.kill(random.pick(names));
      const running = [...cluster.running.keys()];
      const count = 1 + random.nextInt(100);
      await cluster.at(random.pick(running)).call('putMany', `round${round}/`, count, random.pick([1, 10, 100]));
      await Promise.all(running.map((name) => cluster.kill(name)));
      acknowledged.push(...Array.from({ length: count }, (_, at) => `round${round}/${at}`));
      expect(await keysInOfflineBackup(await newestDataDir(cluster))).toEqual(acknowledged.toSorted());
    }
  },
  240_000,
);
