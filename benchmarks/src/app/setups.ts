/** What the shop keeps its shared state in, and with which options. */
export interface Setup {
  readonly name: string;
  readonly store: 'redis' | 'coterie';
  /** Whether the session store and the rate limit have the options that the manual recommends. */
  readonly recommended: boolean;
  /** Whether a write is on disk before it is acknowledged. */
  readonly synced: boolean;
}

/** The systems of the suite, in the order of the tables. */
export const setups: readonly Setup[] = [
  { name: 'redis-always', store: 'redis', recommended: false, synced: true },
  { name: 'redis', store: 'redis', recommended: false, synced: false },
  { name: 'coterie', store: 'coterie', recommended: false, synced: true },
  { name: 'redis-always-recommended', store: 'redis', recommended: true, synced: true },
  { name: 'redis-recommended', store: 'redis', recommended: true, synced: false },
  { name: 'coterie-recommended', store: 'coterie', recommended: true, synced: true },
];

/** The processes of a system. */
export interface Layout {
  readonly name: string;
  readonly title: string;
  readonly description: string;
  /** Processes of the application. */
  readonly workers: number;
  /** Coterie's members, or Redis's primary and its replicas. */
  readonly copies: number;
}

/** The cases of the suite. */
export const layouts: readonly Layout[] = [
  {
    name: 'one-host',
    title: 'One host',
    description: 'two workers share one member, or one Redis server',
    workers: 2,
    copies: 1,
  },
  {
    name: 'three-members',
    title: 'Three members',
    description: 'three workers on loopback are each a member, or share a Redis primary with two asynchronous replicas',
    workers: 3,
    copies: 3,
  },
];

/** The two loads, and the data that they use. */
export const traffic = { users: 2_000, products: 200, connections: 32, scheduledPerSec: 100 } as const;
