/**
 * What a protocol gateway needs from a peer: the engine's stateless calls, and the authorization rules of `connect()`.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import type { Peer } from '@coterie/peer';
 * import { gatewayHostOf } from '@coterie/peer/gateway';
 *
 * export async function termOf(peer: Peer): Promise<number> {
 *   const { term } = await gatewayHostOf(peer).engine.position({ consistency: 'linearizable' }, {});
 *   return term;
 * }
 * ```
 */
export {
  gatewaySurface,
  type GatewayEngine,
  type Position,
  type Positioned,
  type ProgressRequest,
  type Roster,
  type RosterMember,
} from './api/gateway-engine.js';
export { gatewayHostOf, withGatewayHost, type GatewayHost } from './clients/gateway-host.js';
export { GatewayUser } from './clients/gateway-user.js';
export { leasesOf, needsOf, Rights, type Need } from './clients/rights.js';
export { refuseSelfAdmission, type PassesAsPeer } from './clients/self-admission.js';
export { checkRoles } from './options/client-accounts.js';
