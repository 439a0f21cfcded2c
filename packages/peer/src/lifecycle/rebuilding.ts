import { CoterieError, toPlainError } from '@coterie/errors';
import type { Clock, NodeId, SnapshotMeta, SnapshotSink } from '@coterie/raft';
import type { RebuildStatus } from '../api/engine.js';
import type { Identity } from '../data-dir/identity.js';
import { Rebuild } from '../integrity/rebuild.js';
import type { ControlMessage } from '../network/control-message.js';
import type { Replica } from '../replica/replica.js';
import type { StageHost } from './stage-host.js';

/** Repeated damage has a cause that a rebuild cannot fix. The peer fails beyond this many rebuilds per period. */
const rebuildsMax = 8;
const withinMs = 3_600_000;

/** Counts the rebuilds of one peer. */
export class RebuildBudget {
  readonly #clock: Clock;
  #begunMs: number[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @throws CoterieError ERR_CORRUPT when there were too many */
  spend(reason: CoterieError): void {
    const now = this.#clock.now();
    this.#begunMs = [...this.#begunMs.filter((begun) => now - begun < withinMs), now];
    if (this.#begunMs.length <= rebuildsMax) return;
    const message = `the stored state was damaged ${this.#begunMs.length} times within an hour: ${reason.message}`;
    throw new CoterieError('ERR_CORRUPT', { message, cause: reason });
  }
}

/** The stage in which a member with a damaged or diverged state refuses calls and rebuilds that state. */
export class Rebuilding {
  readonly name = 'rebuilding';
  readonly replica = undefined;
  readonly identity: Identity;
  readonly refusal: CoterieError;
  readonly #host: StageHost;
  readonly #reason: CoterieError;
  #rebuild: Rebuild | undefined;
  #attempts = 0;

  constructor(host: StageHost, identity: Identity, reason: CoterieError) {
    this.#host = host;
    this.identity = identity;
    this.#reason = reason;
    const message = `the stored state is unusable and is being rebuilt: ${reason.message}`;
    this.refusal = new CoterieError('ERR_CORRUPT', { message, retryable: true, cause: reason });
  }

  get status(): RebuildStatus {
    return { reason: toPlainError(this.refusal), attempts: this.#attempts };
  }

  /**
   * Durably marks the store as damaged, then rebuilds it.
   *
   * @param replica the halted replica, or undefined if it never opened
   * @returns undefined once the state is sound, or the reason why the peer must rejoin under a new id
   * @throws CoterieError ERR_CORRUPT, ERR_STORAGE, ERR_CLOSED; the next start resumes the rebuild
   */
  async run(replica: Replica | undefined, budget: RebuildBudget): Promise<CoterieError | undefined> {
    const { parts, view, transport } = this.#host;
    const { storage, logger } = parts;
    const { directory } = view;
    try {
      budget.spend(this.#reason);
      if (directory.others.length === 0) throw alone(this.#reason);
    } catch (error) {
      await replica?.close(this.refusal);
      throw error;
    }
    logger.error({ error: this.#reason.message }, 'rebuilding the state of this peer from another member');
    const condemned = storage.condemned();
    if (condemned === undefined) {
      const differs = replica !== undefined && replica.machine.damage === undefined;
      const checkpoint = replica?.checkpointIndex ?? 0;
      storage.condemnStore({ reason: this.#reason.message, checkpoint, differs });
    }
    await replica?.close(this.refusal);
    if (!this.#host.isCurrent(this)) return undefined;
    this.#rebuild = new Rebuild({
      storage,
      identity: this.identity,
      directory,
      clock: parts.ports.clock,
      electionTimeoutMs: parts.options.electionTimeoutMs,
      send: (link, message) => transport.sendControl(link, message),
      asked: (attempts) => {
        this.#attempts = attempts;
        this.#host.changed();
      },
      removed: (permanently) => this.#host.removed(this, permanently),
      search: () => this.#host.reconnector.search(),
    });
    const replaced = await this.#rebuild.run();
    this.#rebuild = undefined;
    if (replaced === undefined) logger.warn({ attempts: this.#attempts }, 'the state of this peer has been rebuilt');
    return replaced;
  }

  onControl(link: NodeId, message: ControlMessage): void {
    this.#rebuild?.onControl(link, message);
  }

  onSnapshot(_from: NodeId, meta: SnapshotMeta): Promise<SnapshotSink> | undefined {
    return this.#rebuild?.receive(meta);
  }

  leave(why: CoterieError | undefined): void {
    if (why !== undefined) this.#rebuild?.close(why);
  }
}

function alone(reason: CoterieError): CoterieError {
  const message = `${reason.message}; there is no other member to rebuild the state from: restore a backup`;
  return new CoterieError('ERR_CORRUPT', { message, isOnlyCopy: true, cause: reason });
}
