/** A store's disk activity since it opened, for measuring the I/O cost of writes. */
export interface StoreStatistics {
  /** Checkpoints that became durable. */
  readonly checkpoints: number;
  /** Point reads from the on-disk store. Scans are not counted. */
  readonly diskReads: number;
  /** Keys that checkpoints wrote to or deleted from the on-disk store. */
  readonly diskWrites: number;
}

/** The writable form, which the parts of a store increment. */
export type StoreCounters = { -readonly [K in keyof StoreStatistics]: StoreStatistics[K] };
