import type { Client, Peer } from 'coterie';

/** What a case is measured on. Everything is new for each size, and is closed afterwards. */
export interface Scene {
  /** The value of the case's dimension. */
  readonly size: number;
  /** A cluster of one member, with its log on disk. */
  readonly peer: Peer;
  /** Connects remote clients. Each has its own sessions and watches, like another process. */
  readonly clients: (count: number) => Promise<Client[]>;
  /** Runs a part of a round that is not measured, such as refilling a backlog. */
  readonly untimed: <T>(work: () => Promise<T>) => Promise<T>;
  /** Closes something before the peer closes. */
  readonly own: <T extends { close(): unknown }>(resource: T) => T;
}

/** Does some operations and returns their number. It is repeated until enough CPU time has been measured. */
export type Round = () => Promise<number> | number;

/** One operation of a recipe along one dimension. */
export interface GrowthCase {
  /** The recipe and the dimension, such as `mutex-waiters`. */
  readonly name: string;
  readonly operation: string;
  /** The usual size. The case also runs at ten times this. */
  readonly size: number;
  /** The page that explains why this cost grows, if it does by design. */
  readonly documented?: string;
  /** Not measured. */
  prepare(scene: Scene): Promise<Round> | Round;
}

/** A case whose cost must not grow. */
export function growthCase(name: string, operation: string, size: number, prepare: GrowthCase['prepare']): GrowthCase {
  return { name, operation, size, prepare };
}

/** Starts all calls in one tick. @returns their number */
export async function atOnce(count: number, call: (n: number) => unknown): Promise<number> {
  await Promise.all(Array.from({ length: count }, (_, n) => call(n)));
  return count;
}

/** Makes the calls with at most `width` in flight. @returns their number */
export async function inTurn(count: number, call: (n: number) => unknown, width = 1): Promise<number> {
  let next = 0;
  await atOnce(width, async () => {
    while (next < count) await call(next++);
  });
  return count;
}

/** Makes the calls quickly, to set up a size. */
export const fill = (count: number, call: (n: number) => unknown): Promise<number> => inTurn(count, call, 64);

/** A round of 200 calls, 10 at a time, whose argument cycles through `0 … size - 1`. */
export function cycling(size: number, call: (n: number) => unknown): Round {
  let next = 0;
  return () => inTurn(200, () => call(next++ % size), 10);
}

/** A round of synchronous calls. */
export function looping(count: number, call: (n: number) => unknown): Round {
  return () => {
    for (let n = 0; n < count; n++) call(n);
    return count;
  };
}
