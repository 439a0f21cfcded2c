/** An event name from the TLA+ specification of etcd-io/raft. */
export type TraceName =
  | 'InitState'
  | 'BecomeCandidate'
  | 'BecomeFollower'
  | 'BecomeLeader'
  | 'Commit'
  | 'Replicate'
  | 'ChangeConf'
  | 'ApplyConfChange'
  | 'Ready'
  | 'SendAppendEntriesRequest'
  | 'SendAppendEntriesResponse'
  | 'SendRequestVoteRequest'
  | 'SendRequestVoteResponse'
  | 'ReceiveAppendEntriesRequest'
  | 'ReceiveAppendEntriesResponse'
  | 'ReceiveRequestVoteRequest'
  | 'ReceiveRequestVoteResponse'
  | 'SendSnapshot'
  | 'ReceiveSnapshot';

/** A message in the specification's format. `entries` is the entry count, or a snapshot's last index. */
export interface TraceMessage {
  readonly type: string;
  readonly term: number;
  readonly from: string;
  readonly to: string;
  readonly entries: number;
  readonly logTerm: number;
  readonly index: number;
  readonly commit: number;
  readonly vote: string;
  readonly reject: boolean;
  readonly rejectHint: number;
}

/** A membership change: proposed (`changes`) or applied (`newconf`, the voters). */
export interface TraceConfChange {
  readonly changes: readonly {
    readonly nid: string;
    readonly action: 'AddNewServer' | 'RemoveServer' | 'AddLearner';
  }[];
  readonly newconf?: readonly string[];
}

/** One member's event, with its state after the event. Ids are strings, and a vote of "0" means none. */
export interface TraceEvent {
  readonly name: TraceName;
  readonly nid: string;
  readonly state: { readonly term: number; readonly vote: string; readonly commit: number };
  readonly role: 'StateFollower' | 'StateCandidate' | 'StateLeader';
  /** The last index of the log. */
  readonly log: number;
  /** The two voter sets of the active configuration. */
  readonly conf: readonly [readonly string[], readonly string[]];
  readonly msg?: TraceMessage;
  /** A copy of `prop.cc`, for readers that expect it here. `changes` is always present. */
  readonly cc?: TraceConfChange;
  /** `match` and `next` of the member that is sent entries, or `cc` for ChangeConf and ApplyConfChange. */
  readonly prop?: TraceProperties;
}

/** Named event properties. All are numbers except `cc`. */
export type TraceProperties = Readonly<Record<string, number>> & { readonly cc?: Partial<TraceConfChange> };

/** Receives the events of one core, in order. It must not call back into the core. */
export type Trace = (event: TraceEvent) => void;
