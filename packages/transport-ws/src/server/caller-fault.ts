import type { LinkFault, TransportPeer } from '@coterie/raft';
import { quoted, sharedPortHint } from '../connection/dial-fault.js';
import { closeCodes, newestProtocolVersion, type CloseCode, type Hello, type HelloContext } from '../wire/hello.js';

/** The fault that a refused hello reveals about a listed peer. */
export interface CallerFault {
  /** Absent if the hello names no listed peer. */
  readonly peer?: TransportPeer;
  readonly fault: LinkFault;
}

/**
 * Diagnoses a refused hello. It contains the sender's cluster id and its view of the peer list, which a refusal of our
 * own dial must not reveal. The result is never sent to the remote end.
 *
 * The sender is unauthenticated, so the result is only reported and never affects a decision.
 *
 * @param reachedAt the address that the sender claims to have dialled
 */
export function callerFault(
  hello: Hello,
  { code, reason }: { readonly code: CloseCode; readonly reason: string },
  judge: HelloContext,
  reachedAt: string | undefined,
): CallerFault {
  const { self, clusterId } = judge;
  const sought = hello.from.name === self.name ? judge.peerNamed(hello.to.name) : undefined;
  if (sought !== undefined && code === closeCodes.misdirected)
    // Our own dial reached this peer, or a process with our name made the same mistake.
    return { peer: sought, fault: { reason: 'misdirected', detail: 'that address leads back to this peer itself' } };
  const listed = judge.peerNamed(hello.from.name);
  const peer = listed === undefined ? {} : { peer: listed };
  switch (code) {
    case closeCodes.otherVersion: {
      const detail = `it speaks version ${hello.version} of the protocol, this peer ${newestProtocolVersion}`;
      return { ...peer, fault: { reason: 'other-version', detail } };
    }
    case closeCodes.otherCluster: {
      const detail = `it belongs to the cluster ${quoted(hello.clusterId)}, this peer to ${quoted(clusterId)}`;
      return { ...peer, fault: { reason: 'other-cluster', detail } };
    }
    case closeCodes.misdirected:
    case closeCodes.stranger: {
      if (hello.to.name !== self.name) {
        const at = reachedAt === undefined ? '' : ` at ${quoted(reachedAt)}`;
        const detail = `it dialed ${quoted(hello.to.name)}${at} and reached this peer${sharedPortHint}`;
        return { ...peer, fault: { reason: 'misdirected', detail } };
      }
      if (listed === undefined) return { fault: { reason: 'other-list', detail: 'it is not listed here' } };
      const ids = { peer: hello.from.id, self: hello.to.id };
      const detail = `it uses the id ${ids.peer} for itself and ${ids.self} for this peer; here they are ${listed.id} and ${self.id}`;
      return { ...peer, fault: { reason: 'other-list', detail, ids } };
    }
    default:
      return { ...peer, fault: { reason: 'not-admitted', detail: `it was not admitted here: ${reason}` } };
  }
}
