/** The runbooks besides `backup`. Each is off in some seeds. */
export const optionalRunbooks = [
  'restore',
  'restoreTwice',
  'restoreDuringRejoin',
  'recover',
  'rollingRestart',
  'replaceDisks',
  'interruptLeave',
  'replaceLive',
  'replaceDead',
] as const;

/** A procedure of the manual, as the simulated operator follows it. */
export type RunbookName = 'backup' | (typeof optionalRunbooks)[number];

/** The configuration of one run of the operations world. */
export interface OperationsParameters {
  /** The length of the static list. A cluster of one first grows to three with `cluster.join`. */
  readonly founders: number;
  readonly autopilot: boolean;
  /** The highest feature level of the build that the cluster starts with. An older build is upgraded early on. */
  readonly firstLevel: number;
  /** The operator draws from these until the time is over. */
  readonly runbooks: readonly RunbookName[];
  /** The chance that a member is set to crash at one of its next steps. With 0, no offline tool crashes either. */
  readonly crashChance: number;
  /** Whether the run ends with a burst of large writes that fills a client's send window. */
  readonly burst: boolean;
  /** The TTL of the clients' locks and keys. */
  readonly ttlMs: number;
}
