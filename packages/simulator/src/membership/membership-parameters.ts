/** The operator's actions besides `join`. Each is off in some seeds. */
export const optionalActions = [
  'add',
  'abandon',
  'duplicate',
  'promote',
  'demote',
  'remove',
  'leave',
  'replace',
  'move',
  'restart',
  'transfer',
  'badUrl',
] as const;

/** The configuration of one run of the membership world. */
export interface MembershipParameters {
  /** How the first members find each other: a static list, DNS, or a discovery service. */
  readonly formation: 'static' | 'dns' | 'service';
  /** The length of the static list, or `cluster.expect`. */
  readonly founders: number;
  /**
   * What the hosts' resolvers return. With `split`, two groups of hosts share only one peer, which is cut off from the
   * first group as soon as it has promised.
   */
  readonly dnsViews: 'correct' | 'partial' | 'faulty' | 'split';
  /** Autopilot's settings. Undefined if it is off. */
  readonly autopilot:
    { readonly voters: number | undefined; readonly minVoters: number; readonly deadAfterMs: number } | undefined;
  readonly joinTimeoutMs: number;
  /** The operator starts no more processes than this. */
  readonly hostsMax: number;
  /** What the operator does. */
  readonly actions: readonly ('join' | (typeof optionalActions)[number])[];
  /** The mean time between two actions. */
  readonly actionEveryMs: number;
  /** The faults of machines. Those of the network, clocks and disk latency are in `families`. */
  readonly faults: readonly ('crash' | 'wipe' | 'destroy' | 'rollBack')[];
  /** The mean time between two faults of machines. */
  readonly faultEveryMs: number;
}
