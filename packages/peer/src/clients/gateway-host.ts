import { invalid } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import type { GatewayEngine } from '../api/gateway-engine.js';
import type { Peer } from '../api/peer.js';
import type { ClientAccount } from '../options/client-accounts.js';

/**
 * What a protocol gateway needs from a peer beyond the public API. The gateway runs in the application's thread, where
 * it authorizes requests with `Rights`: an account's `allow` function cannot cross the engine boundary.
 */
export interface GatewayHost {
  readonly engine: GatewayEngine;
  /** The peer's `clients` option. */
  readonly accounts: Readonly<Record<string, ClientAccount>>;
  /** The peer's `cluster.secret`: none, one, or two during a rotation. */
  readonly secrets: readonly string[];
  /** The address that other peers dial. Empty for a solo peer. */
  readonly url: string;
  readonly logger: Logger;
  /** The peer's `requestTimeoutMs` option, if it was given. */
  readonly requestTimeoutMs?: number | undefined;
  /** How many of the member's watches a named account may have. */
  readonly accountWatches?: number;
}

// Registered, so that a gateway also works with a peer from another copy of this package.
const hostKey = Symbol.for('coterie.gatewayHost');

/** Makes a peer available to gateways. */
export function withGatewayHost<P extends Peer>(peer: P, host: GatewayHost): P {
  // A function, so that printing the peer can never show the accounts' secrets.
  return Object.defineProperty(peer, hostKey, { value: () => host });
}

/** @throws CoterieError ERR_INVALID_ARGUMENT unless `peer` was returned by `openPeer` */
export function gatewayHostOf(peer: Peer): GatewayHost {
  const host = (peer as { readonly [hostKey]?: () => GatewayHost } | undefined)?.[hostKey]?.();
  if (host !== undefined) return host;
  throw invalid('peer', 'must be the peer that openPeer() resolved with, not a client, a store or a view');
}
