import { CoterieError, hasCode, invariant } from '@coterie/errors';
import { verifyStore } from '@coterie/mvcc/parts';
import { SnapshotReception } from '@coterie/raft/parts';
import type { Clock, LoadedLog, NodeId, SnapshotMeta, SnapshotSink } from '@coterie/raft';
import type { Store } from '@coterie/store';
import { backoffDelay } from '@coterie/system';
import type { Identity } from '../data-dir/identity.js';
import { append, termAt } from '../data-dir/member-log.js';
import type { MemberLog, PeerStorage } from '../data-dir/storage.js';
import { departure } from '../membership/replacement.js';
import { senderOf, type ControlMessage, type ControlMessageOf, type Sender } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';

/** The dependencies of a {@link Rebuild}. */
export interface RebuildHost {
  readonly storage: PeerStorage;
  readonly identity: Identity;
  readonly directory: LinkDirectory;
  readonly clock: Clock;
  readonly electionTimeoutMs: number;
  send(link: NodeId, message: ControlMessage): void;
  /** A snapshot was requested again. */
  asked(attempts: number): void;
  /** The others have a configuration without this member. */
  removed(permanently: boolean): void;
  /** Asks for the members at addresses without a link. The answers arrive through `onControl`. */
  search(): void;
}

/** The snapshot that was received, or the reason why this member's id was replaced meanwhile. */
type Outcome = SnapshotMeta | CoterieError;

/** The polling interval, and the longest backoff between two requests. */
const pollMs = 100;
const backoffMsMax = 30_000;
/** The peer fails after this many unsuccessful requests, which take about 15 minutes. */
export const rebuildAttemptsMax = 40;
/** How many times a store is verified before a snapshot is requested. Each pass ends at the first damage. */
const readingsMax = 3;
/** A snapshot transfer is abandoned after this long without data. */
const idleMsMax = 10_000;

/**
 * Rebuilds a damaged or diverged state from another member's snapshot.
 *
 * Only the applied state is discarded. Term, vote and log are kept, because other members rely on them. A member that
 * lost its vote could vote twice, and one that lost an acknowledged entry could help elect a leader without it (Raft
 * §5.2, §5.4). The snapshot must therefore reach the start of the log. If it extends beyond the log's end, or its term
 * differs from the log's at that index, it replaces the log, like a leader's snapshot. It holds only committed entries,
 * so no acknowledged write is lost.
 *
 * The store may be the last copy of the data. It stays in place until another member offers a snapshot, and is then set
 * aside until that snapshot is installed.
 *
 * During a rebuild the member neither votes nor acknowledges entries. It appears to be down, so every step is safe to
 * repeat. The order is that of a leader's snapshot: make the data durable, write the mark in the log, then activate the
 * data. The damage marker is cleared last, and a start that finds it rebuilds again.
 */
export class Rebuild {
  readonly #host: RebuildHost;
  #log: MemberLog | undefined;
  #loaded: LoadedLog | undefined;
  /** The store that replaces the damaged one. Undefined until a snapshot is offered. */
  #replacement: Promise<Store> | undefined;
  readonly #reception: SnapshotReception;
  #attempts = 0;
  #nextAskMs = 0;
  #settle: { readonly resolve: (outcome: Outcome) => void; readonly reject: (error: Error) => void } | undefined;
  #ended: Error | undefined;

  constructor(host: RebuildHost) {
    this.#host = host;
    this.#reception = new SnapshotReception(host.clock, idleMsMax);
  }

  /**
   * @returns undefined once the state is sound, or the reason why this peer must rejoin under a new id
   * @throws CoterieError ERR_CORRUPT if the log is damaged or no member sends a snapshot; ERR_STORAGE, ERR_CLOSED
   */
  async run(): Promise<CoterieError | undefined> {
    const { storage, identity, clock } = this.#host;
    const log = (this.#log = storage.openLog(identity));
    try {
      const loaded = (this.#loaded = log.load());
      const condemned = storage.condemned();
      checkLog(loaded, condemned?.checkpoint ?? 0);
      if (condemned?.differs === false && (await this.#isSoundAfterAll(loaded))) {
        storage.storeRebuilt();
        return undefined;
      }
      const meta = await this.#received(clock);
      if (meta instanceof Error) return meta;
      const store = await this.#replacement!;
      if (termAt(loaded, meta.index) !== meta.term) await mark(log, loaded, meta);
      store.installSnapshot(meta);
    } finally {
      this.#ended ??= new CoterieError('ERR_CLOSED', { message: 'the rebuild is over' });
      const store = await this.#replacement?.catch(() => undefined);
      await store?.close();
      await log.close();
    }
    await storage.damagedStore.remove();
    storage.storeRebuilt();
    return undefined;
  }

  /**
   * Whether the fault was in the read (memory, a cable) and not in the stored data. The store is then used again.
   * Otherwise a transient fault on several members at once could leave no member with a state to copy.
   */
  async #isSoundAfterAll(loaded: LoadedLog): Promise<boolean> {
    for (let reading = 1; reading <= readingsMax; reading++) {
      if (await this.#isSound(loaded)) return true;
      // The next start verifies it again.
      if (this.#ended !== undefined) throw this.#ended;
    }
    return false;
  }

  async #isSound(loaded: LoadedLog): Promise<boolean> {
    const { storage } = this.#host;
    let store: Store | undefined;
    try {
      store = await storage.openStore(loaded.start.index);
      await verifyStore(store);
      return true;
    } catch (error) {
      if (hasCode(error, 'ERR_CORRUPT')) return false;
      throw error;
    } finally {
      await store?.close();
    }
  }

  /** Aborts the rebuild: `run` rejects with `error`. Idempotent. */
  close(error: Error): void {
    this.#ended ??= error;
    this.#settle?.reject(this.#ended);
    // An unresponsive disk must not block closing the peer.
    this.#log?.abandon();
  }

  /** Receives a snapshot, either a requested one or one that the leader's Raft node sends. */
  async receive(meta: SnapshotMeta): Promise<SnapshotSink> {
    if (this.#settle === undefined || this.#ended !== undefined) throw new Error('no snapshot is wanted now');
    if (meta.index < this.#minIndex) throw new Error(`a snapshot of entry ${this.#minIndex} or later is wanted`);
    return this.#reception.receive(
      async () => {
        const store = await (this.#replacement ??= this.#replaceStore());
        return store.receiveSnapshot(meta);
      },
      async (sink) => {
        await sink.commit();
        this.#settle?.resolve(meta);
        // A further snapshot must not touch the store that is about to be activated.
        this.#settle = undefined;
      },
    );
  }

  /** A failure ends the rebuild as well as the transfer. */
  async #replaceStore(): Promise<Store> {
    const { storage } = this.#host;
    try {
      const condemned = storage.condemned();
      // A later start may find an intact received store, and must not mistake it for the original one.
      if (condemned?.differs === false) storage.condemnStore({ ...condemned, differs: true });
      if (storage.damagedStore.exists() && (await this.#hasLaterStore())) await storage.damagedStore.remove();
      await storage.discardStore();
      return await storage.openStore(0);
    } catch (error) {
      this.#settle?.reject(error as Error);
      throw error;
    }
  }

  /**
   * Whether an interrupted rebuild had received its whole snapshot, and the log continues from there. That store is
   * then the one to keep, because the log may no longer reach back to the damaged one.
   */
  async #hasLaterStore(): Promise<boolean> {
    const loaded = this.#loaded!;
    let store: Store | undefined;
    try {
      store = await this.#host.storage.openStore(Math.max(1, loaded.start.index));
      const { appliedIndex, appliedTerm } = store.recovered();
      return termAt(loaded, appliedIndex) === appliedTerm;
    } catch (error) {
      if (hasCode(error, 'ERR_CORRUPT')) return false;
      throw error;
    } finally {
      await store?.close();
    }
  }

  onControl(link: NodeId, message: ControlMessage): void {
    if (message.type === 'who') this.#host.send(link, this.#describeSelf());
    else if (message.type === 'iam') this.#compare(message);
  }

  get #minIndex(): number {
    return this.#loaded?.start.index ?? Infinity;
  }

  #received(clock: Clock): Promise<Outcome> {
    const timer = clock.setInterval(() => this.#tick(), pollMs);
    return new Promise<Outcome>((resolve, reject) => {
      this.#settle = { resolve, reject };
      if (this.#ended !== undefined) reject(this.#ended);
      else this.#tick();
    }).finally(() => clock.clearInterval(timer));
  }

  #tick(): void {
    const { clock, electionTimeoutMs, directory } = this.#host;
    const now = clock.now();
    this.#reception.sweep();
    if (this.#reception.busy) return;
    if (now < this.#nextAskMs) return;
    if (this.#attempts >= rebuildAttemptsMax) {
      this.#settle?.reject(noSnapshotError(this.#attempts, this.#minIndex));
      return;
    }
    this.#nextAskMs = now + backoffDelay(electionTimeoutMs, backoffMsMax, this.#attempts);
    this.#attempts++;
    this.#host.asked(this.#attempts);
    const { memberId } = this.#host.identity;
    const version = directory.book?.version ?? 0;
    for (const link of directory.others) {
      this.#host.send(link.id, { ...this.#me(), type: 'rebuild', memberId: memberId!, minIndex: this.#minIndex });
      // A member that was removed meanwhile would otherwise wait in vain.
      this.#host.send(link.id, { ...this.#me(), type: 'who', memberId: memberId!, url: directory.url, version });
    }
    this.#host.search();
  }

  #me(): Sender {
    return senderOf(this.#host.identity, this.#host.directory.names);
  }

  /** Reports that the disk is intact, so that it is not counted as lost. The configuration is unknown at this stage. */
  #describeSelf(): ControlMessage {
    const { identity, directory } = this.#host;
    const known = { memberId: identity.memberId!, founders: identity.founders ?? [], appliedIndex: 0 };
    return { ...this.#me(), type: 'iam', url: directory.url, ...known };
  }

  /** Detects removal. As in `MembershipManager`, the sender must have applied all that is committed here. */
  #compare(answer: ControlMessageOf<'iam'>): void {
    const { uid, members, appliedIndex = 0 } = answer;
    const { identity, directory } = this.#host;
    if (uid !== identity.uid || members === undefined || members.length === 0) return;
    if (appliedIndex < Math.max(identity.memberId!, this.#loaded?.hardState.commit ?? Infinity)) return;
    if (members.some(({ id }) => id === identity.memberId)) return;
    const next = departure(identity, answer, directory.book?.version ?? 0, false);
    if (next === undefined) return;
    if ('stop' in next) this.#host.removed(next.stop === 'permanently');
    else this.#settle?.resolve(next.rejoin);
  }
}

/**
 * A log that ends before the discarded store's checkpoint has lost acknowledged entries. The log itself is then
 * damaged, and the peer needs a new disk and a new member id.
 *
 * @throws CoterieError ERR_CORRUPT
 */
function checkLog({ start, entries }: LoadedLog, checkpoint: number): void {
  const last = entries.at(-1)?.index ?? start.index;
  if (last >= checkpoint) return;
  const message = `the log ends at entry ${last}, but a checkpoint was at ${checkpoint}: the log is damaged too`;
  throw new CoterieError('ERR_CORRUPT', { message });
}

/** Writes the snapshot's mark to the log. The term never decreases, and a vote is only valid with its term. */
function mark(log: MemberLog, { hardState, start }: LoadedLog, meta: SnapshotMeta): Promise<void> {
  invariant(meta.index > start.index, 'a snapshot replaces a log only where it covers its start', { start, meta });
  const { term, vote } = hardState.term >= meta.term ? hardState : { term: meta.term, vote: 0 };
  const next = { term, vote, commit: Math.max(hardState.commit, meta.index) };
  return append(log, { seq: 0, snapshot: meta, hardState: next, entries: [], mustSync: true });
}

function noSnapshotError(attempts: number, minIndex: number): CoterieError {
  const message =
    `no member sent a snapshot of entry ${minIndex} or later in ${attempts} attempts: the damaged state of this member ` +
    'cannot be rebuilt without a leader. Bring back a majority, then reopen this peer to resume the rebuild';
  return new CoterieError('ERR_CORRUPT', { message });
}
