import type { TurnLimit } from '../method/turn-limit.js';

/** The cases of each suite, and what one operation is. */
export const cases = {
  cache: {
    hit: 'get of a cached value; Redis: GET',
    set: 'set, announced to all processes; Redis: SET and PUBLISH',
  },
  limiter: {
    exact: 'exact take, 1,000 keys; Redis: GCRA in Lua',
    hot: 'exact take, one key',
    leased: 'leased take, one key; Redis: the same as hot',
  },
  topic: {
    publish: 'publish; Redis: XADD with MAXLEN',
    group: 'publish, deliver to a group, ack; Redis: XADD, XREADGROUP, XACK',
  },
} as const;

/** The name of any case. */
export type CaseName = { [S in keyof typeof cases]: keyof (typeof cases)[S] }[keyof typeof cases];

/** One operation of a client. `n` counts the operations of its process. */
export type Operation = (n: number) => Promise<unknown>;

/** How a system does the work of the cases. */
export interface Workloads {
  /** Returns the operation of one client. */
  readonly clients: Readonly<Record<CaseName, () => Operation | Promise<Operation>>>;
  close(): Promise<void>;
}

/** A request to a client process, which runs one case in its life. `first` is the number of its first operation. */
export type Order =
  | { readonly type: 'prepare'; readonly name: CaseName; readonly clients: number; readonly first: number }
  | { readonly type: 'run'; readonly limit: TurnLimit }
  | { readonly type: 'close' };

/** The keys that operations rotate through. */
export const keys: readonly string[] = Array.from({ length: 1_000 }, (_, n) => `user-${n}`);

/** The cached value, and the message. */
export const value = { id: 42, name: 'x'.repeat(80) };

/** High enough that every take is granted, because a denial writes nothing. */
export const limit = { rate: 100_000_000, perMs: 1_000, burst: 100_000_000 };

/** The messages that a topic or stream retains. */
export const retained = 10_000;
