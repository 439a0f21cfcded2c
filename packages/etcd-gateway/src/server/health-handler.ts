import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Peer } from '@coterie/peer';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { HealthService } from '../services/health-service.js';
import { respondWithHealth } from './json-transport.js';

/** Serves etcd's `/health` on another HTTP server, such as a metrics port. Other paths go to `next`. */
export function createHealthHandler(
  peer: Peer,
): (request: IncomingMessage, response: ServerResponse, next: () => void) => void {
  const health = new HealthService(gatewayHostOf(peer).engine, peer);
  return ({ url = '' }, response, next) => {
    const [path, query = ''] = url.split('?', 2);
    if (path === '/health') respondWithHealth(response, health, query).catch(() => response.destroy());
    else next();
  };
}
