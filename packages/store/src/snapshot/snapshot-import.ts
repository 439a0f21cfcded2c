import type { SnapshotMeta, SnapshotSink } from '@coterie/raft';
import { CoterieError } from '@coterie/errors';
import type { BackgroundFiles } from '@coterie/wal';
import { writeFirstCheckpoint } from '../checkpoint/first-checkpoint.js';
import type { StoredCheckpoint } from '../checkpoint/checkpoint-record.js';
import { completion, nextTurn, type Defer } from '../completion.js';
import { ChangeAssembler } from '../history/change-assembler.js';
import { ListedRun } from '../history/change-run.js';
import { emptyManifest, type HistoryManifest } from '../history/manifest.js';
import { HistoryWriter } from '../history/history-writer.js';
import type { OrderedStore } from '../ordered/ordered-store.js';
import { encodeRecord } from '../memory/record-codec.js';
import { storedKey } from '../memory/stored-keys.js';
import { SyncedBatches } from '../ordered/synced-batches.js';
import type { StoreHost } from '../store.js';
import type { RevisionEvents, StoreState } from '../types.js';
import { SnapshotContents } from './snapshot-contents.js';
import {
  blockHeadBytes,
  blockKinds,
  corruptSnapshot,
  decodeBlock,
  decodeItems,
  decodeTotals,
  missingBytes,
  type Block,
  type SnapshotTotals,
} from './snapshot-format.js';
import { StateBlockReader } from './state-block.js';

/** A sync for each block would limit a disk with syncs of 50 ms to about 1 MB/s. */
const historyBytesPerSync = 1024 * 1024;

export interface ImportTarget {
  readonly directory: string;
  readonly store: OrderedStore;
  readonly background: BackgroundFiles;
  readonly limits: { readonly segmentBytes: number; readonly sliceBytes: number };
  readonly defer: Defer;
  readonly host?: Pick<StoreHost, 'prepare'> | undefined;
  /** Removes the directory. The store must be closed first. */
  readonly remove: () => Promise<void>;
}

/**
 * Builds a store from a snapshot's bytes, next to the current store.
 *
 * Each block and record is verified before it is stored. The totals are compared with the snapshot's state before the
 * checkpoint record is written, last. A store without that record is incomplete, and the next start removes it.
 */
export class SnapshotImport implements SnapshotSink {
  readonly meta: SnapshotMeta;
  readonly target: ImportTarget;
  readonly #writer: HistoryWriter;
  readonly #batches: SyncedBatches;
  readonly #assembler = new ChangeAssembler(0);
  /** The start of an incomplete block. Joined only when it is complete, because it may span many chunks. */
  #unread: Uint8Array[] = [];
  #missing = 0;
  #offset = 0;
  #state: StoreState | undefined;
  #stateBlock: StateBlockReader | undefined;
  #totals: SnapshotTotals | undefined;
  readonly #contents = new SnapshotContents();
  #lastKind: number = blockKinds.state;
  /** Verified changes that wait for the next sync of the history. */
  readonly #unwritten: RevisionEvents[] = [];
  #unwrittenBytes = 0;
  #history: HistoryManifest = emptyManifest;
  #checkpoint: StoredCheckpoint | undefined;
  #fault: Error | undefined;
  #ending: Promise<void> | undefined;
  /** The step that is under way. */
  #step: Promise<void> = Promise.resolve();

  constructor(meta: SnapshotMeta, target: ImportTarget) {
    this.meta = meta;
    this.target = target;
    this.#batches = new SyncedBatches(target.store);
    this.#writer = new HistoryWriter(target.background, target.directory, emptyManifest, target.limits);
  }

  get offset(): number {
    return this.#offset;
  }

  /** The received checkpoint, once it is durable. */
  get checkpoint(): StoredCheckpoint | undefined {
    return this.#checkpoint;
  }

  /** Whether it can still become a store. */
  get usable(): boolean {
    return this.#fault === undefined;
  }

  /** One call at a time. @throws CoterieError ERR_CORRUPT, ERR_STORAGE; nothing of it can be used after that */
  async write(chunk: Uint8Array): Promise<void> {
    await this.#guard(async () => {
      if (this.#offset + chunk.length > this.meta.size)
        throw corruptSnapshot(`it is longer than ${this.meta.size} bytes`);
      if (chunk.length < this.#missing) {
        this.#unread.push(new Uint8Array(chunk));
        this.#missing -= chunk.length;
        this.#offset += chunk.length;
        return;
      }
      let bytes: Uint8Array = this.#unread.length === 0 ? chunk : Buffer.concat([...this.#unread, chunk]);
      if (this.#state === undefined) bytes = this.#takeState(bytes);
      for (let block = decodeBlock(bytes); block !== undefined; block = decodeBlock(bytes)) {
        await this.#take(block);
        await nextTurn(this.target.defer);
        if (this.#fault !== undefined) throw this.#fault;
        bytes = bytes.subarray(blockHeadBytes + block.content.length);
      }
      // Copied: the chunk belongs to the transport's frame.
      this.#unread = bytes.length === 0 ? [] : [new Uint8Array(bytes)];
      this.#missing = missingBytes(bytes);
      this.#offset += chunk.length;
    });
  }

  /** Durable, not yet current. @throws CoterieError ERR_CORRUPT, ERR_STORAGE */
  async commit(): Promise<void> {
    await this.#guard(async () => {
      const state = this.#complete();
      for (const steps = this.target.host?.prepare?.(state); steps?.next().done === false;) {
        await nextTurn(this.target.defer);
        if (this.#fault !== undefined) throw this.#fault;
      }
      await this.#writeHistory();
      await this.#writer.close();
      this.#checkpoint = await writeFirstCheckpoint(this.#batches, { state, history: this.#history });
    });
  }

  /**
   * Ends the transfer. The received part is kept so that a later transfer can resume, unless it is damaged. Does
   * nothing after `commit`. Idempotent.
   */
  async abort(): Promise<void> {
    if (this.#checkpoint !== undefined) return;
    if (this.#fault === undefined) await this.#step;
    else await this.end();
  }

  /**
   * Closes the store, and removes it unless it is committed. The log may already have marked a committed snapshot, and
   * then only the next start can decide whether it is needed.
   */
  end(): Promise<void> {
    this.#ending ??= this.#end();
    return this.#ending;
  }

  async #end(): Promise<void> {
    this.#fault ??= new CoterieError('ERR_ABORTED', { message: 'the snapshot transfer was aborted' });
    // The directory is about to be removed, so no write may still be running.
    await this.#step;
    this.#batches.discard();
    await this.#writer.close().catch(() => undefined);
    await completion<undefined>((done) => this.target.store.close(done));
    if (this.#checkpoint === undefined) await this.target.remove();
  }

  #complete(): StoreState {
    const { meta } = this;
    if (
      this.#totals === undefined ||
      this.#state === undefined ||
      this.#unread.length > 0 ||
      this.#offset !== meta.size
    ) {
      throw corruptSnapshot(`it ends at ${this.#offset} of ${meta.size} bytes`);
    }
    if (!this.#assembler.whole) throw corruptSnapshot('its history ends inside a revision');
    this.#contents.check(this.#state, this.#totals);
    const { appliedIndex, appliedTerm } = this.#state;
    if (appliedIndex !== meta.index || appliedTerm !== meta.term) {
      throw corruptSnapshot(
        `it is of entry ${appliedIndex} of term ${appliedTerm}, not of ${meta.index} of ${meta.term}`,
      );
    }
    return this.#state;
  }

  /** Reads the first block as it arrives. @returns the bytes that it has not used */
  #takeState(bytes: Uint8Array): Uint8Array {
    let at = 0;
    if (this.#stateBlock === undefined) {
      if (bytes.length < blockHeadBytes) return bytes;
      if (bytes[8] !== blockKinds.state) throw corruptSnapshot(`its first block is of kind ${bytes[8]}`);
      this.#stateBlock = new StateBlockReader(bytes);
      at = blockHeadBytes;
    }
    at += this.#stateBlock.take(bytes.subarray(at));
    this.#state = this.#stateBlock.state(corruptSnapshot);
    return bytes.subarray(at);
  }

  async #take({ kind, content }: Block): Promise<void> {
    if (kind < this.#lastKind || kind === blockKinds.state || this.#totals !== undefined) {
      throw corruptSnapshot(`a block of kind ${kind} follows one of kind ${this.#lastKind}`);
    }
    this.#lastKind = kind;
    if (kind === blockKinds.keys) await this.#takeKeys(content);
    else if (kind === blockKinds.events) await this.#takeEvents(content);
    else this.#totals = decodeTotals(content);
  }

  async #takeKeys(content: Uint8Array): Promise<void> {
    for (const item of decodeItems(content)) {
      this.#contents.takeKey(item);
      await this.#batches.put(storedKey(item.key), encodeRecord(item.record));
    }
  }

  async #takeEvents(content: Uint8Array): Promise<void> {
    // Copied, because the events' values are views, which outlive the transport's frame.
    const { used } = this.#assembler.take(new Uint8Array(content), Number.POSITIVE_INFINITY);
    if (used !== content.length) throw corruptSnapshot('a block ends inside an event');
    for (const change of this.#assembler.changes.splice(0)) {
      this.#contents.takeChange(change);
      this.#unwritten.push(change);
    }
    this.#unwrittenBytes += content.length;
    if (this.#unwrittenBytes >= historyBytesPerSync) await this.#writeHistory();
  }

  async #writeHistory(): Promise<void> {
    if (this.#unwritten.length === 0) return;
    const run = new ListedRun(this.#unwritten.splice(0));
    this.#unwrittenBytes = 0;
    this.#history = await this.#writer.append([{ run, from: 0, to: run.length }], 0);
  }

  async #guard(step: () => Promise<void>): Promise<void> {
    if (this.#fault !== undefined) throw this.#fault;
    const running = step();
    this.#step = running.catch((error: unknown) => {
      this.#fault ??= error as Error;
    });
    await this.#step;
    await running;
  }
}
