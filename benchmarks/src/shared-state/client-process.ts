// An application process of the cache, limiter and topic suites.
import { setImmediate as nextIteration } from 'node:timers/promises';
import { obeyOrders, type ProcessOptions } from '../groups/deployed-process.js';
import { runTurn, type Admit, type Drive } from '../method/turn-limit.js';
import type { Operation, Order } from './cases.js';

/** Operations that are answered from memory would otherwise never let timers and sockets run. */
const yieldEvery = 256;

const options = JSON.parse(process.argv[2] ?? '{}') as ProcessOptions;
const workloads = await ('redisPort' in options
  ? (await import('./redis-workloads.js')).redisWorkloads(options.redisPort)
  : (await import('./coterie-workloads.js')).coterieWorkloads(options));
const clients: Operation[] = [];
let next = 0;
let finished = 0;

async function loop(operation: Operation, admit: Admit): Promise<void> {
  for (let own = 1; admit(); own++) {
    await operation(next++);
    finished++;
    if (own % yieldEvery === 0) await nextIteration();
  }
}

const drive: Drive = (admit, clientsMax) =>
  Promise.all(clients.slice(0, clientsMax).map((operation) => loop(operation, admit)));

async function obey(order: Order): Promise<unknown> {
  switch (order.type) {
    case 'prepare':
      next = order.first;
      while (clients.length < order.clients) clients.push(await workloads.clients[order.name]());
      return undefined;
    case 'run':
      return runTurn(order.limit, drive, () => finished);
    case 'close':
      return workloads.close();
  }
}

obeyOrders(obey);
