export const outageKinds = ['kill', 'reboot', 'power loss', 'shutdown', 'lost majority', 'partition'] as const;

export type OutageKind = (typeof outageKinds)[number];

/** The parameters of a run in the outages world. */
export interface OutageParameters {
  readonly rounds: number;
  readonly kinds: readonly OutageKind[];
  /** In each outage, a minority's wall clocks may go wrong in either direction, or all may fall behind. */
  readonly clocks: 'correct' | 'wrong minority' | 'slow boots';
  /** A member may stay down from one outage until the next. */
  readonly absences: boolean;
  /** Before an outage, a disk may be replaced, or a voter demoted. */
  readonly changes: boolean;
  /** The new leader may be killed before it serves. */
  readonly interruptions: boolean;
  /** A process may have no anchor. It then treats time as release 0.9.0 does. */
  readonly oldBuilds: boolean;
  /** Keys that are written together, in addition to a few in each round. */
  readonly burstKeys: number;
}
