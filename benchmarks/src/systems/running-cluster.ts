import { randomUUID } from 'node:crypto';
import type { Kv } from '@coterie/kv';
import type { Mark } from '../load/worker-messages.js';
import { startWorkers, Worker } from '../load/worker.js';
import type { System } from './system.js';
import { connectTo, type Target } from './target.js';

const clientModule = new URL('./coterie-client.js', import.meta.url);
/** With the largest values, 128 keys are 32 MiB: half of what one revision may delete. */
const keysPerDelete = 128;

/**
 * Runs `measure` against a user's own cluster, under a new prefix. Its keys are deleted afterwards, also after an error
 * or an interruption. If that fails, the result has the prefix as `leftover`.
 */
export async function withRunningCluster<T extends object>(
  target: Target,
  print: (line: string) => void,
  measure: (system: System) => Promise<T>,
): Promise<T & { readonly leftover?: string }> {
  const prefix = `${target.prefix ?? ''}coterie-bench-${randomUUID()}/`;
  const client = await connectTo(target);
  try {
    const own = client.namespace(prefix);
    const { length } = await client.members.list();
    // Fails before any load if this client may not write there.
    await own.put('started', new Date().toISOString());
    print(`measuring ${target.cluster} under the prefix ${prefix}`);
    const cleanUp = async (): Promise<{ leftover?: string }> => {
      print(`deleting the keys under ${prefix}`);
      try {
        await deleteAll(own);
        return {};
      } catch (error) {
        print(`The keys were not deleted: ${(error as Error).message}`);
        print(`Delete them when the cluster is available: coterie del --prefix ${prefix}`);
        return { leftover: prefix };
      }
    };
    const result = await measure(systemOf({ ...target, prefix }, length)).catch(async (error: unknown) => {
      await cleanUp();
      throw error;
    });
    return { ...result, ...(await cleanUp()) };
  } finally {
    await client.close();
  }
}

function systemOf(target: Target, members: number): System {
  return {
    name: 'urls',
    members,
    unavailable: () => undefined,
    async start() {
      const worker = new Worker('clients', clientModule, target);
      const workers = await startWorkers([worker]);
      return {
        processes: [worker.process],
        loaders: () => Promise.resolve(workers),
        async mark() {
          const mark = await worker.call<Mark>({ type: 'mark' });
          return { loaders: [mark], leader: mark };
        },
        async close() {
          // After an interruption, this waits for the writes in flight and revokes the leases.
          await worker.call({ type: 'unload' }).catch(() => undefined);
          await worker.close();
        },
      };
    },
  };
}

/** Each page is read from the start, which also finds the late writes of an interrupted client. */
async function deleteAll(kv: Kv): Promise<void> {
  for (;;) {
    const { entries } = await kv.range({ all: true }, { keysOnly: true, limit: keysPerDelete });
    if (entries.length === 0) return;
    await kv.txn({ success: entries.map(({ key }) => kv.op.delete(key)) });
  }
}
