// One of the three application processes of the cache, limiter and topic suites.
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { WorkerReply } from '../load/worker-messages.js';
import type { CoterieMemberOptions } from '../systems/coterie-member.js';
import type { Operation, Order } from './cases.js';

/** What the process is started with. */
export type ClientProcessOptions = CoterieMemberOptions | { readonly redisPort: number };

/** Operations that are answered from memory would otherwise never let timers and sockets run. */
const yieldEvery = 256;

const options = JSON.parse(process.argv[2] ?? '{}') as ClientProcessOptions;
const workloads = await ('redisPort' in options
  ? (await import('./redis-workloads.js')).redisWorkloads(options.redisPort)
  : (await import('./coterie-workloads.js')).coterieWorkloads(options));

/** @returns operations per second */
async function run({ name, clients, ms }: Extract<Order, { type: 'run' }>): Promise<number> {
  const operations: Operation[] = [];
  while (operations.length < clients) operations.push(await workloads.clients[name]());
  let count = 0;
  let stopped = false;
  setTimeout(() => (stopped = true), ms);
  const begunMs = performance.now();
  await Promise.all(
    operations.map(async (operation) => {
      for (let own = 1; !stopped; own++) {
        await operation(count++);
        if (own % yieldEvery === 0) await nextIteration();
      }
    }),
  );
  return (1_000 * count) / (performance.now() - begunMs);
}

process.on('message', ({ id, request }: { id: number; request: Order }) => {
  const reply = (message: WorkerReply): void => void process.send?.(message);
  const work = request.type === 'run' ? run(request) : request.type === 'end' ? workloads.endCase() : workloads.close();
  work.then(
    (result) => reply({ id, result }),
    (error: unknown) => reply({ id, error: String(error) }),
  );
});
process.on('disconnect', () => process.exit());
process.send?.('open');
