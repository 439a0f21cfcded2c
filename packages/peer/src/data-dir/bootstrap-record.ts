/** A founder that a {@link Proposal} names. */
export interface ProposedFounder {
  readonly name: string;
  readonly url: string;
  readonly incarnation: string;
  /** The founder's epoch when the proposal was made. It can promise only while it is still in that epoch. */
  readonly epoch: number;
}

/** One attempt to bootstrap a cluster from discovered peers. The first founder is the proposer. */
export interface Proposal {
  /** The uid of the new cluster. It also identifies the attempt. */
  readonly uid: number;
  readonly founders: readonly ProposedFounder[];
}

/** A founder's Paxos state for the outcome of a proposal. */
export interface OutcomeVote {
  /** The highest round that the founder has entered. */
  readonly round: number;
  /** The last outcome that it accepted. */
  readonly accepted?: { readonly round: number; readonly commit: boolean };
}

/** The durable state of a data directory that uses discovery and is not a member yet. */
export interface BootstrapRecord {
  /** Increases whenever the peer gives, refuses or drops a promise. */
  readonly epoch: number;
  /** The proposal that this peer has promised to support. */
  readonly promise?: Proposal;
  /** Set if this peer is a founder of `promise`. */
  readonly vote?: OutcomeVote;
  /** The uid of a cluster that is known to exist. This directory can then only join. */
  readonly existing?: number;
}
