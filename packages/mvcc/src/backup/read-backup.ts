import { crc32c } from '@coterie/wal';
import {
  blockHeadBytes,
  ContentSum,
  decodeItems,
  StateBlockReader,
  type KeyedRecord,
  type StoreState,
} from '@coterie/store';
import {
  backupKinds,
  checkedLength,
  checkPrefix,
  corruptBackup,
  decodeBackupBlock,
  decodeEnd,
  decodeHeader,
  prefixBytes,
  type BackupHeader,
} from './backup-format.js';
import { SnapshotTrailer, trailerBytesMax } from './snapshot-trailer.js';

/** The parts of a backup, in file order. `end` comes last, once everything has been verified. */
export type BackupPart =
  | { readonly kind: 'state'; readonly header: BackupHeader; readonly state: StoreState }
  | { readonly kind: 'keys'; readonly items: readonly KeyedRecord[] }
  | { readonly kind: 'end'; readonly keys: number; readonly bytes: number };

/**
 * Reads a backup from chunks of any size and verifies it: the checksums of blocks, records and the whole file, the
 * order of blocks and keys, the number of keys, and the state's content sum. Nothing may follow the end, except the
 * exact trailer of `etcdctl snapshot save`.
 *
 * @throws CoterieError ERR_CORRUPT; ERR_STORAGE for a version that this build cannot read
 */
export async function* readBackup(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<BackupPart, void, undefined> {
  const reader = new BackupReader();
  for await (const chunk of chunks) yield* reader.take(chunk);
  reader.finish();
}

class BackupReader {
  #unread: Uint8Array = new Uint8Array(0);
  /** How many bytes are needed before parsing can continue. */
  #need = prefixBytes;
  #begun = false;
  #bytes = 0;
  #sum = 0;
  #header: BackupHeader | undefined;
  #state: StoreState | undefined;
  /** Set while the state's block is arriving. */
  #stateBlock: StateBlockReader | undefined;
  #ended = false;
  #lastKey: string | undefined;
  readonly #content = new ContentSum();
  readonly #trailer = new SnapshotTrailer();
  #pieces: Uint8Array[] = [];
  #piecesBytes = 0;

  *take(chunk: Uint8Array): Generator<BackupPart, void, undefined> {
    this.#pieces.push(chunk);
    this.#piecesBytes += chunk.length;
    if (this.#unread.length + this.#piecesBytes < this.#need) return;
    const bytes = this.#pieces.length === 1 && this.#unread.length === 0 ? chunk : this.#joined();
    this.#pieces = [];
    this.#piecesBytes = 0;
    let at = 0;
    if (!this.#begun) {
      checkPrefix(bytes);
      this.#count(bytes, 0, prefixBytes);
      this.#begun = true;
      at = prefixBytes;
    }
    while (!this.#ended) {
      if (this.#header !== undefined && this.#state === undefined) {
        at = yield* this.#takeState(this.#header, bytes, at);
        if (this.#stateBlock !== undefined) break;
      }
      const block = decodeBackupBlock(bytes, at);
      if ('need' in block) {
        this.#need = block.need;
        break;
      }
      const part = this.#part(block.kind, block.content);
      this.#count(bytes, at, at + block.bytes);
      at += block.bytes;
      if (part !== undefined) yield part;
    }
    if (this.#ended) {
      this.#need = trailerBytesMax + 1;
      if (bytes.length - at >= this.#need) throw corruptBackup('it has extra bytes after its end');
    }
    this.#unread = new Uint8Array(bytes.subarray(at));
  }

  finish(): void {
    this.#unread = this.#joined();
    if (!this.#ended) throw corruptBackup(`it is truncated after ${this.#bytes + this.#unread.length} bytes`);
    const { padding, digest } = this.#trailer.finish();
    if (this.#unread.length > 0 && !Buffer.concat([padding, digest]).equals(this.#unread))
      throw corruptBackup('it has extra bytes after its end');
  }

  #joined(): Uint8Array {
    return Buffer.concat([this.#unread, ...this.#pieces]);
  }

  #count(bytes: Uint8Array, from: number, to: number): void {
    this.#sum = crc32c(bytes, this.#sum, from, to);
    this.#bytes += to - from;
    this.#trailer.add(bytes.subarray(from, to));
  }

  #part(kind: number, content: Uint8Array): BackupPart | undefined {
    if (kind === backupKinds.header && this.#header === undefined) {
      this.#header = decodeHeader(content);
      return undefined;
    }
    if (this.#header === undefined) throw corruptBackup(`its first block is of kind ${kind}`);
    if (this.#state === undefined) throw corruptBackup(`a block of kind ${kind} comes before its state`);
    if (kind === backupKinds.keys) return { kind: 'keys', items: this.#takeKeys(content) };
    if (kind === backupKinds.end) return this.#takeEnd(this.#state, content);
    throw corruptBackup(`it has an unexpected block of kind ${kind}`);
  }

  /** Reads the state's block as it arrives, if it is next. @returns the position after the bytes that it has used */
  *#takeState(header: BackupHeader, bytes: Uint8Array, from: number): Generator<BackupPart, number, undefined> {
    let at = from;
    if (this.#stateBlock === undefined) {
      if (bytes[at + 8] !== backupKinds.state) return at;
      checkedLength(bytes, at);
      this.#stateBlock = new StateBlockReader(bytes.subarray(at));
      this.#need = 1;
      at += blockHeadBytes;
    }
    at += this.#stateBlock.take(bytes.subarray(at));
    this.#count(bytes, from, at);
    const state = this.#stateBlock.state(corruptBackup);
    if (state === undefined) return at;
    if (state.revision !== header.revision) {
      throw corruptBackup(`its header names revision ${header.revision}, its state ${state.revision}`);
    }
    this.#state = state;
    this.#stateBlock = undefined;
    yield { kind: 'state', header, state };
    return at;
  }

  #takeKeys(content: Uint8Array): readonly KeyedRecord[] {
    const items = decodeItems(content);
    for (const { key, record } of items) {
      if (this.#lastKey !== undefined && key <= this.#lastKey) throw corruptBackup('its keys are not in order');
      this.#lastKey = key;
      this.#content.add(record.crc32c);
    }
    return items;
  }

  #takeEnd({ keys, contentSum }: StoreState, content: Uint8Array): BackupPart {
    const end = decodeEnd(content);
    if (end.bytes !== this.#bytes || end.crc32c !== this.#sum) {
      throw corruptBackup('its overall checksum does not match');
    }
    if (this.#content.keys !== end.keys || keys !== end.keys || contentSum !== this.#content.sum) {
      throw corruptBackup(`it holds ${this.#content.keys} keys, its end names ${end.keys}, its state ${keys}`);
    }
    this.#ended = true;
    return { kind: 'end', keys: end.keys, bytes: this.#bytes };
  }
}
