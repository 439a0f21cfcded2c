/** A stored entry of a recipe's queue. */
export interface StoredTicket {
  readonly member: string;
  readonly mode?: 'read';
  readonly permits?: number;
  readonly limit?: number;
}

/** The recipes that are built on a queue. */
export type QueueKind = 'mutex' | 'rw' | 'semaphore' | 'election' | 'cron' | 'singleton';

/**
 * How many entries at the head of a queue are holders. This is written independently of the recipes, which are checked
 * against it.
 */
export const holders: Readonly<
  Record<QueueKind, (tickets: readonly StoredTicket[], limit: number | undefined) => number>
> = {
  mutex: (tickets) => Math.min(1, tickets.length),
  election: (tickets) => Math.min(1, tickets.length),
  singleton: (tickets) => Math.min(1, tickets.length),
  // Jobs whose runs do not overlap.
  cron: (tickets) => Math.min(1, tickets.length),
  rw: (tickets) => {
    const writer = tickets.findIndex(({ mode }) => mode !== 'read');
    return writer < 0 ? tickets.length : Math.max(1, writer);
  },
  semaphore: (tickets, limit) => {
    let free = limit ?? lowestLimit(tickets) ?? 0;
    const refused = tickets.findIndex(({ permits = 1 }) => (free -= permits) < 0);
    return refused < 0 ? tickets.length : refused;
  },
};

/** The key prefix of a queue's entries. Separators in the name are escaped. */
export function queueAt(kind: QueueKind, name: string): string {
  const below = kind === 'cron' ? 'run/' : kind === 'singleton' ? 'lead/' : '';
  return `~recipes/${kind}/${name.replaceAll('%', '%25').replaceAll('/', '%2F')}/${below}`;
}

/** The lowest limit of any entry. A higher one admits no further holders. */
export function lowestLimit(tickets: readonly StoredTicket[]): number | undefined {
  return tickets.length === 0 ? undefined : Math.min(...tickets.map(({ limit = 1 }) => limit));
}
