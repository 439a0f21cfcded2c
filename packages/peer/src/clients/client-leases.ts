import type { Random } from '@coterie/raft';
import { shareOf } from '../options/client-accounts.js';

/**
 * Ids of leases that clients with a name get: whose one is stands in the id. So a member knows it without a look at the
 * lease or its keys, which may change until the request is applied, and an id that somebody reads is of no use to him.
 *
 * Stores pick ids far below.
 */
const idsFrom = 2 ** 52;
const idsOfClient = 2 ** 28;

/** The leases of one client. */
export class ClientLeases {
  readonly #from: number;

  constructor(client: string) {
    this.#from = idsFrom + shareOf(client) * idsOfClient;
  }

  owns(id: number): boolean {
    return id >= this.#from && id < this.#from + idsOfClient;
  }

  /** @param taken whether there is a lease with this id */
  draw(random: Random, taken: (id: number) => boolean): number {
    // A client has some thousands at the most, so the first one is free nearly always; the log refuses one that is not.
    const draw = (): number => this.#from + random.nextInt(idsOfClient);
    const id = draw();
    return taken(id) ? draw() : id;
  }
}
