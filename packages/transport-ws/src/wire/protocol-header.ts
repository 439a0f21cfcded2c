import { randomBytes } from 'node:crypto';
import { newestProtocolVersion, protocolVersion } from './hello.js';

/**
 * Names the protocol of a connection in its upgrade request and in the answer, as `VERSION NONCE`. An end that does not
 * know the header speaks protocol 1. It is no WebSocket subprotocol, because a server that knows none takes the first
 * that is offered for its own.
 */
export const protocolHeader = 'coterie-protocol';

/** A protocol, and what one end has drawn for this connection. */
export interface Offer {
  readonly version: number;
  readonly nonce: string;
}

/** The newest one, with a nonce of 32 bytes. */
export function newestOffer(): Offer {
  return { version: newestProtocolVersion, nonce: randomBytes(32).toString('base64url') };
}

export function formatOffer({ version, nonce }: Offer): string {
  return `${version} ${nonce}`;
}

/** @returns undefined where the other end offers nothing, or nothing that makes sense: then protocol 1 is spoken */
export function parseOffer(header: string | string[] | undefined): Offer | undefined {
  const [, version, nonce] = /^(\d{1,3}) ([\w-]{43})$/.exec(String(header ?? '')) ?? [];
  if (version === undefined || nonce === undefined || Number(version) <= protocolVersion) return undefined;
  return { version: Number(version), nonce };
}

/** What a listener answers to an offer: the newest protocol that both speak. */
export function agree(theirs: Offer): Offer {
  const ours = newestOffer();
  return { ...ours, version: Math.min(ours.version, theirs.version) };
}
