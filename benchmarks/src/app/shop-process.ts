// One worker of the shop.
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { obeyOrders } from '../groups/deployed-process.js';
import type { CoteriePlace } from './coterie-backend.js';
import { createShop, serviceMs } from './shop.js';

/** What a worker is started with. */
export interface ShopOptions {
  readonly place: CoteriePlace | { readonly redisPort: number };
  readonly recommended: boolean;
}

/** A request to the process. `listen` returns its HTTP port. */
export interface Order {
  readonly type: 'listen' | 'count' | 'close';
}

/** The result of `count`. */
export interface WorkerCounts {
  readonly jobsRun: number;
  readonly commitIndex?: number | undefined;
}

let jobsRun = 0;

async function sendEmail(): Promise<void> {
  await sleep(serviceMs.mail);
  jobsRun++;
}

const { place, recommended } = JSON.parse(process.argv[2] ?? '{}') as ShopOptions;
// A worker loads only its own system's libraries, as an application would.
const backend =
  'redisPort' in place
    ? await (await import('./redis-backend.js')).openRedisBackend(place.redisPort, recommended, sendEmail)
    : await (await import('./coterie-backend.js')).openCoterieBackend(place, recommended, sendEmail);
const server = http.createServer(createShop(backend));
// Connections are idle during the turns of other systems. Closing one could race with its next request.
server.keepAliveTimeout = 0;

async function obey({ type }: Order): Promise<unknown> {
  switch (type) {
    case 'listen':
      await once(server.listen(0, '127.0.0.1'), 'listening');
      return (server.address() as AddressInfo).port;
    case 'count':
      return { jobsRun, commitIndex: await backend.commitIndex() } satisfies WorkerCounts;
    case 'close':
      server.close().closeAllConnections();
      return backend.close();
  }
}

obeyOrders(obey);
