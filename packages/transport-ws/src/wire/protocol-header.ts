import { randomBytes } from 'node:crypto';
import { newestProtocolVersion, protocolVersion } from './hello.js';

/**
 * The header that negotiates the protocol in the upgrade request and response, as `VERSION NONCE`. An end that does not
 * know it speaks protocol 1. It is not a WebSocket subprotocol, because a server that knows none accepts the first one
 * offered.
 */
export const protocolHeader = 'coterie-protocol';

/** A protocol version, and one end's nonce for this connection. */
export interface Offer {
  readonly version: number;
  readonly nonce: string;
}

/** Offers the newest version, with a 32-byte nonce. */
export function newestOffer(): Offer {
  return { version: newestProtocolVersion, nonce: randomBytes(32).toString('base64url') };
}

export function formatOffer({ version, nonce }: Offer): string {
  return `${version} ${nonce}`;
}

/** @returns undefined for a missing or invalid header, which selects protocol 1 */
export function parseOffer(header: string | string[] | undefined): Offer | undefined {
  const [, version, nonce] = /^(\d{1,3}) ([\w-]{43})$/.exec(String(header ?? '')) ?? [];
  if (version === undefined || nonce === undefined || Number(version) <= protocolVersion) return undefined;
  return { version: Number(version), nonce };
}

/** The listener's response to an offer: the newest version that both ends support. */
export function agree(theirs: Offer): Offer {
  const ours = newestOffer();
  return { ...ours, version: Math.min(ours.version, theirs.version) };
}
