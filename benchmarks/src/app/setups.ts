/** What the shop keeps its shared state in, and with which options. */
export interface Setup {
  readonly name: string;
  readonly title: string;
  readonly store: 'redis' | 'coterie';
  /** Whether the session store and the rate limit have the options that the manual recommends. */
  readonly recommended: boolean;
  /** Redis syncs every write. This setup runs only if `--systems` names it. */
  readonly syncsAlways?: true;
}

/** The systems of the suite. */
export const setups: readonly Setup[] = [
  { name: 'redis', title: 'Redis', store: 'redis', recommended: false },
  { name: 'redis-always', title: 'Redis, `appendfsync always`', store: 'redis', recommended: false, syncsAlways: true },
  { name: 'coterie', title: 'Coterie', store: 'coterie', recommended: false },
  { name: 'redis-recommended', title: 'Redis, recommended', store: 'redis', recommended: true },
  { name: 'coterie-recommended', title: 'Coterie, recommended', store: 'coterie', recommended: true },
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
