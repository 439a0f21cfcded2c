import type { TransportCaller } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { Identity } from '../data-dir/identity.js';
import { encodeAnnouncement, memberAnnouncement } from '../discovery/announcement.js';
import { Discovery, type DiscoveryParts } from '../discovery/discovery.js';
import type { StageHost } from './stage-host.js';

/** The first byte of a discovery request. Control messages begin with 2. */
const discoveryKind = 16;

/** The ways in which discovery moves a peer to another stage. */
export interface DiscoveryOutcomes {
  founded(identity: Identity): void;
  failed(error: unknown): void;
}

/** Connects {@link Discovery} to a peer's transport, identity file and status. It runs in every stage. */
export class PeerDiscovery extends Discovery {
  readonly #parts: DiscoveryParts;

  constructor(host: StageHost, parts: DiscoveryParts, outcomes: DiscoveryOutcomes) {
    const { view, transport } = host;
    const { ports, logger, learner } = host.parts;
    super({
      ...parts,
      ...outcomes,
      clock: ports.clock,
      random: ports.random,
      logger,
      mayFound: learner !== true,
      ask: (address, request, signal) =>
        transport.request({ address }, Buffer.concat([Uint8Array.of(discoveryKind), request]), { signal }),
      url: () => view.directory.url,
      hasLeader: () => host.status().leader !== undefined,
      memberUrls: () => host.status().members.map(({ url }) => url),
      persist: (identity) => host.saveIdentity(identity),
      report: (problems) => {
        view.problems.discovered = problems;
        host.changed();
      },
    });
    this.#parts = parts;
  }

  onRequest({ credential }: TransportCaller, bytes: Uint8Array): Uint8Array {
    return bytes[0] === discoveryKind ? this.answer(bytes.subarray(1), credential === 'cluster') : new Uint8Array();
  }

  /** Removes this peer from the source, for at most `limitMs`. Never rejects. */
  async close(deadlines: Deadlines, limitMs: number): Promise<void> {
    this.stop();
    const abort = new AbortController();
    await deadlines.within(Promise.allSettled([this.#parts.source.close?.(abort.signal)]), limitMs);
    abort.abort();
  }
}

/**
 * The answer of a peer that does not use discovery, so that replicas can find and join a cluster that was formed in
 * another way. Until it is a member, its answer is empty, which keeps them from bootstrapping.
 */
export function answerProbe(bytes: Uint8Array, identity: Identity | undefined, url: string): Uint8Array {
  if (bytes[0] !== discoveryKind || identity?.memberId === undefined) return new Uint8Array();
  return encodeAnnouncement(memberAnnouncement({ ...identity, uid: identity.uid! }, url));
}
