import type { Logger } from '@coterie/kv';
import type { Random } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import type { PeerStorage } from '../data-dir/storage.js';
import { emptyIdentity } from '../membership/identity-check.js';
import { senderOf, type ControlMessage } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';

/** The identity of a peer's data directory, as it was last stored. */
export class StoredIdentity {
  /** Undefined until the directory is locked. */
  value: Identity | undefined;
  readonly #storage: Pick<PeerStorage, 'saveIdentity' | 'inMemory'>;
  readonly #logger: Logger;

  constructor(storage: Pick<PeerStorage, 'saveIdentity' | 'inMemory'>, logger: Logger) {
    this.#storage = storage;
    this.#logger = logger;
  }

  /** Durable when it returns. */
  save(identity: Identity): void {
    this.#storage.saveIdentity(identity);
    this.value = identity;
  }

  /** Stores what the other members could report again, so a full disk is no reason to stop. */
  note(fields: Pick<Identity, 'book' | 'clientUrls' | 'removed' | 'replaces' | 'rivals'>): void {
    if (this.value === undefined) return;
    this.value = { ...this.value, ...fields };
    try {
      this.save(this.value);
    } catch (error) {
      this.#logger.warn({ error: String(error) }, 'a membership change could not be noted in the identity file');
    }
  }

  /** Replaces the identity with a new incarnation. It keeps the link, and the addresses of the cluster's members. */
  renew(directory: LinkDirectory, random: Random): Identity {
    const { clusterId, book } = this.value!;
    const known = book === undefined ? {} : { book, link: directory.self.id };
    this.save({ ...emptyIdentity(clusterId, directory, random, this.#storage.inMemory === true), ...known });
    return this.value!;
  }

  /** The answer to a request while no member is running. */
  describe({ self, names, url }: LinkDirectory): ControlMessage {
    const unknown = { name: self.name, incarnation: '', state: 'empty', names } as const;
    return { ...(this.value === undefined ? unknown : senderOf(this.value, names)), type: 'iam', url };
  }
}
