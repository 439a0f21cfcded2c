import type { Random } from '@coterie/raft';
import { shareOf } from '../options/client-accounts.js';

/**
 * The lease ids of named clients encode their owner. A member can therefore check ownership without reading the lease
 * or its keys, which may change before the request is applied. Knowing another client's id grants nothing.
 *
 * Ids that a store assigns are far below this range.
 */
const idsFrom = 2 ** 52;
const idsOfClient = 2 ** 28;

/** The range of lease ids that one named client owns. */
export class ClientLeases {
  readonly #from: number;

  constructor(client: string) {
    this.#from = idsFrom + shareOf(client) * idsOfClient;
  }

  owns(id: number): boolean {
    return id >= this.#from && id < this.#from + idsOfClient;
  }

  /** @param taken whether a lease with this id exists */
  draw(random: Random, taken: (id: number) => boolean): number {
    // A client has at most a few thousand leases, so collisions are rare. Apply refuses an id that is in use.
    const draw = (): number => this.#from + random.nextInt(idsOfClient);
    const id = draw();
    return taken(id) ? draw() : id;
  }
}
