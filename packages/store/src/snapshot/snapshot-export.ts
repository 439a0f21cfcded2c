import { CoterieError } from '@coterie/errors';
import { type BackgroundFiles, type FileHandle, storageError } from '@coterie/wal';
import { completion, type Defer } from '../completion.js';
import { ContentSum } from '../memory/content-sum.js';
import type { DiskImage } from '../images/disk-image.js';
import { ListedRun } from '../history/change-run.js';
import type { History } from '../history/history.js';
import type { HistoryManifest } from '../history/manifest.js';
import type { StoreState } from '../types.js';
import {
  blockBytes,
  blockKinds,
  encodeBlock,
  encodeItem,
  encodeTotals,
  type BlockKind,
  type SnapshotTotals,
} from './snapshot-format.js';
import { streamStateBlock } from './state-block.js';

/** The last durable checkpoint, to be exported. */
export interface ExportSource {
  readonly state: StoreState;
  readonly image: DiskImage;
  readonly history: History;
  /** Bytes of one read. */
  readonly sliceBytes: number;
  readonly defer: Defer;
}

type HeldSource = ExportSource & { readonly manifest: HistoryManifest };

/**
 * Writes a checkpoint as one file in the format of `snapshot-format.ts`.
 *
 * Unlike a stream from the store, a file has a known size, can be read again at any offset, and does not hold the
 * checkpoint until a slow member has received it. It is not synced, because no restart needs it.
 *
 * @returns its size
 * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
 */
export async function writeExport(files: BackgroundFiles, file: FileHandle, source: HeldSource): Promise<number> {
  const writer = new BlockWriter(files, file);
  for await (const piece of streamStateBlock(blockKinds.state, source.state, source.defer)) await writer.append(piece);
  const keys = await exportKeys(writer, source);
  const events = await exportEvents(writer, source);
  const totals: SnapshotTotals = { keys, events };
  await writer.put(blockKinds.end, encodeTotals(totals));
  await writer.flush();
  return writer.size;
}

/** Missing keys are damage, like a bad checksum: the receiver would reject the snapshot on every attempt. */
async function exportKeys(writer: BlockWriter, { state, image, sliceBytes }: ExportSource): Promise<number> {
  const cursor = image.iterate({ start: '' }, false, sliceBytes);
  const found = new ContentSum();
  try {
    for (let page = await cursor.next(); page.length > 0; page = await cursor.next()) {
      for (const entry of page) {
        await writer.put(blockKinds.keys, encodeItem(entry));
        found.add(entry.record.crc32c);
      }
    }
  } finally {
    cursor.close();
  }
  if (!found.equals(new ContentSum(state.contentSum, state.keys))) {
    const message = `the disk holds ${found.keys} keys whose sum is not that of the ${state.keys} keys of the checkpoint`;
    throw image.damaged(new CoterieError('ERR_CORRUPT', { message }));
  }
  await writer.flush();
  return found.keys;
}

async function exportEvents(
  writer: BlockWriter,
  { state, history, manifest, sliceBytes }: HeldSource,
): Promise<number> {
  let count = 0;
  for (let from = state.compactRevision; ;) {
    const changes = await history.read(from, sliceBytes, manifest);
    const last = changes.at(-1);
    if (last === undefined) break;
    const run = new ListedRun(changes);
    for (let position = { at: 0, sub: 0 }; position.at < run.length; count++) {
      const { bytes, next } = run.frames(position, run.length, 1);
      await writer.put(blockKinds.events, bytes);
      position = next;
    }
    from = last.revision + 1;
  }
  await writer.flush();
  return count;
}

/** Gathers items of one kind into blocks, and writes each block when it is full. */
class BlockWriter {
  size = 0;
  readonly #files: BackgroundFiles;
  readonly #file: FileHandle;
  #kind: BlockKind = blockKinds.state;
  #items: Uint8Array[] = [];
  #bytes = 0;

  constructor(files: BackgroundFiles, file: FileHandle) {
    this.#files = files;
    this.#file = file;
  }

  async put(kind: BlockKind, item: Uint8Array): Promise<void> {
    this.#kind = kind;
    this.#items.push(item);
    this.#bytes += item.length;
    if (this.#bytes >= blockBytes) await this.flush();
  }

  async flush(): Promise<void> {
    if (this.#items.length === 0) return;
    const block = encodeBlock(this.#kind, Buffer.concat(this.#items, this.#bytes));
    this.#items = [];
    this.#bytes = 0;
    await this.append(block);
  }

  /** Writes encoded bytes. */
  async append(block: Uint8Array): Promise<void> {
    const position = this.size;
    this.size += block.length;
    try {
      await completion<undefined>((done) => this.#files.write(this.#file, block, position, done));
    } catch (error) {
      throw storageError('cannot write the snapshot', error);
    }
  }
}
