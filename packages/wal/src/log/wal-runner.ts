import type { LogPosition } from './payloads.js';
import type { WriterInit } from './segment-writer.js';

/** The callbacks through which a runner notifies its log. */
export interface WalRunnerHost {
  /** This many more batches have completed, in order of publication. Never called from inside a call of the log. */
  completed(batches: number): void;
  /** Called once: nothing published and not completed is known to be durable, and nothing more is accepted. */
  failed(error: Error): void;
}

/** What was read back. */
export type PageRead = (error: Error | undefined, page: Uint8Array | undefined) => void;

/** Where batches are encoded: exactly as many bytes as were asked for. */
export interface Reservation {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

/** Drives the segment writer of one log, on a dedicated thread or in virtual time. */
export interface WalRunner {
  start(init: WriterInit, host: WalRunnerHost): void;
  /**
   * Reserves space for one batch. Fill and publish it before reserving more.
   *
   * @returns undefined if there is no space
   */
  reserve(bytes: number): Reservation | undefined;
  /** Hands the reserved batch over. */
  publish(): void;
  /**
   * Reads published entries back between two groups. `done` is called once, later: with a page for `decodePage`,
   * undefined where they were released, or with an error. Without this method, the log must be kept in memory.
   */
  read?(from: LogPosition, maxBytes: number, done: PageRead): void;
  readonly syncCount: number;
  /** The disk has no room for the next segment: proposals should be refused before the log needs it. */
  readonly outOfSpace: boolean;
  /** Called when everything published is completed. Resolves when files and thread are closed. */
  close(): Promise<void>;
  /** Stops at once, without waiting for a disk that may be stuck. */
  abandon(): void;
}
