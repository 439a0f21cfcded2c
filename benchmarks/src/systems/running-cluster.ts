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
 * or an interruption.
 */
export async function withRunningCluster<T>(
  target: Target,
  print: (line: string) => void,
  measure: (system: System) => Promise<T>,
): Promise<T> {
  const prefix = `${target.prefix ?? ''}coterie-bench-${randomUUID()}/`;
  const client = await connectTo(target);
  try {
    const own = client.namespace(prefix);
    const { length } = await client.members.list();
    // Fails before any load if this client may not write there.
    await own.put('started', new Date().toISOString());
    print(`measuring ${target.cluster} under the prefix ${prefix}`);
    try {
      return await measure(systemOf({ ...target, prefix }, length));
    } finally {
      print(`deleting the keys under ${prefix}`);
      await deleteAll(own);
    }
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
        loaders: () => Promise.resolve(workers),
        async mark() {
          const mark = await worker.call<Mark>({ type: 'mark' });
          return { loaders: [mark], leader: mark };
        },
        close: () => worker.close(),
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
