import { CoterieError, invariant } from '@coterie/errors';
import type { ConfState, Index, SnapshotMeta, Term } from '../core/messages.js';
import type { SnapshotSink, SnapshotSource, SnapshotStore } from '../ports/snapshot-store.js';

/** Options of a {@link MemorySnapshotStore}. */
export interface MemorySnapshotStoreOptions {
  /** The largest snapshot stored or received, in bytes. A larger one is `ERR_TOO_LARGE`. Default 256 MiB. */
  readonly bytesMax?: number;
  /** Called with a snapshot that has arrived whole, to make it durable. If it throws, the sink's `commit` rejects. */
  readonly onReceived?: (snapshot: KeptSnapshot) => void;
}

/** A snapshot produced by a state machine. */
export interface KeptSnapshot {
  readonly index: Index;
  readonly term: Term;
  readonly conf: ConfState;
  /** The encoded state. */
  readonly state: Uint8Array;
}

/** A snapshot and its image: the state followed by a four-byte checksum. */
interface Stored {
  readonly meta: SnapshotMeta;
  readonly image: Uint8Array;
}

/** A partly received snapshot. */
interface Part {
  readonly meta: SnapshotMeta;
  readonly image: Uint8Array;
  filled: number;
}

const checksumBytes = 4;

/**
 * An in-memory snapshot store. It holds the latest local snapshot and one incoming snapshot.
 *
 * It replaces a disk: pass it to a new {@link MemoryStateMachine} to simulate a restart. A complete snapshot is
 * immutable, so a source needs no copy.
 */
export class MemorySnapshotStore implements SnapshotStore {
  readonly #bytesMax: number;
  readonly #onReceived: MemorySnapshotStoreOptions['onReceived'];
  #newest: Stored | undefined;
  #part: Part | undefined;
  #committed: Stored | undefined;
  #generation = 0;
  #restore: ((snapshot: KeptSnapshot) => void) | undefined;

  constructor(options: MemorySnapshotStoreOptions = {}) {
    this.#bytesMax = options.bytesMax ?? 256 << 20;
    this.#onReceived = options.onReceived;
  }

  /**
   * Attaches a starting state machine to this store.
   *
   * @param logStart the start of the log. A fully received snapshot becomes the state only if its mark is in the log.
   * @param restore called with each snapshot that is installed
   * @returns the latest snapshot, if there is one
   * @throws CoterieError ERR_CORRUPT if the log starts after every stored snapshot
   */
  open(logStart: Index, restore: (snapshot: KeptSnapshot) => void): KeptSnapshot | undefined {
    this.#restore = restore;
    this.#generation++;
    if (this.#committed?.meta.index === logStart) this.#newest = this.#committed;
    this.#committed = undefined;
    const index = this.#newest?.meta.index ?? 0;
    if (index < logStart) {
      const message = `the log begins behind entry ${logStart} and the newest snapshot is at ${index}`;
      throw new CoterieError('ERR_CORRUPT', { message });
    }
    return this.#newest === undefined ? undefined : open(this.#newest);
  }

  /**
   * Stores a snapshot of the running state machine, replacing the older one.
   *
   * @throws CoterieError ERR_TOO_LARGE
   */
  keep({ index, term, conf, state }: KeptSnapshot): void {
    const size = state.length + checksumBytes;
    this.#checkSize(size);
    const image = new Uint8Array(size);
    image.set(state);
    new DataView(image.buffer).setUint32(state.length, checksum(state), true);
    this.#newest = { meta: { index, term, conf, size }, image };
  }

  /** @throws CoterieError ERR_STORAGE if there is no snapshot yet */
  openSnapshot(): Promise<{ readonly meta: SnapshotMeta; readonly source: SnapshotSource }> {
    const newest = this.#newest;
    if (newest === undefined) {
      return Promise.reject(new CoterieError('ERR_STORAGE', { message: 'there is no snapshot yet' }));
    }
    return Promise.resolve({ meta: newest.meta, source: new ImageSource(newest.image) });
  }

  /** @throws CoterieError ERR_TOO_LARGE */
  async receiveSnapshot(meta: SnapshotMeta): Promise<SnapshotSink> {
    this.#checkSize(meta.size);
    const known = this.#part?.meta;
    if (known?.index !== meta.index || known.term !== meta.term || known.size !== meta.size) this.#part = undefined;
    const part = (this.#part ??= { meta, image: new Uint8Array(meta.size), filled: 0 });
    const generation = ++this.#generation;
    const check = (): void => {
      if (generation !== this.#generation) throw new CoterieError('ERR_CLOSED', { message: 'this transfer is over' });
    };
    return {
      offset: part.filled,
      write: async (chunk) => {
        check();
        if (part.filled + chunk.length > part.image.length) this.#refuse('more bytes came than the snapshot has');
        part.image.set(chunk, part.filled);
        part.filled += chunk.length;
      },
      commit: async () => {
        check();
        if (part.filled !== part.image.length) this.#refuse(`${part.image.length - part.filled} bytes are missing`);
        if (!isIntact(part.image)) this.#refuse('its checksum does not fit');
        this.#committed = part;
        this.#part = undefined;
        this.#generation++;
        this.#onReceived?.(open(part));
      },
      abort: async () => {
        if (generation === this.#generation) this.#generation++;
      },
    };
  }

  installSnapshot(meta: SnapshotMeta): void {
    const committed = this.#committed;
    invariant(committed?.meta.index === meta.index, 'what is installed was committed', { index: meta.index });
    this.#newest = committed;
    this.#committed = undefined;
    this.#restore?.(open(committed));
  }

  #checkSize(size: number): void {
    if (Number.isSafeInteger(size) && size >= checksumBytes && size <= this.#bytesMax) return;
    const message = `a snapshot of ${size} bytes; up to ${this.#bytesMax} are taken`;
    throw new CoterieError('ERR_TOO_LARGE', { message, limit: this.#bytesMax });
  }

  /** Discards the damaged data, so that the next transfer does not resume from it. */
  #refuse(why: string): never {
    this.#part = undefined;
    this.#generation++;
    throw new CoterieError('ERR_CORRUPT', { message: `the received snapshot is refused: ${why}` });
  }
}

function isIntact(image: Uint8Array): boolean {
  const at = image.length - checksumBytes;
  return (
    at >= 0 && new DataView(image.buffer, image.byteOffset).getUint32(at, true) === checksum(image.subarray(0, at))
  );
}

function open({ meta, image }: Stored): KeptSnapshot {
  const { index, term, conf } = meta;
  return { index, term, conf, state: image.subarray(0, image.length - checksumBytes) };
}

class ImageSource implements SnapshotSource {
  readonly #image: Uint8Array;
  #closed = false;

  constructor(image: Uint8Array) {
    this.#image = image;
  }

  get size(): number {
    return this.#image.length;
  }

  read(offset: number, length: number): Promise<Uint8Array> {
    if (this.#closed) return Promise.reject(new CoterieError('ERR_CLOSED', { message: 'the snapshot is closed' }));
    return Promise.resolve(this.#image.slice(offset, offset + length));
  }

  close(): Promise<void> {
    this.#closed = true;
    return Promise.resolve();
  }
}

/**
 * 32-bit FNV-1a (Fowler, Noll, Vo). Each step is a bijection, so a single changed byte is always detected. It does not
 * protect against tampering.
 */
function checksum(bytes: Uint8Array): number {
  let hash = 0x811c9dc5;
  // An iterator takes ten times as long, and this blocks the event loop.
  for (let at = 0, end = bytes.length; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
  return hash >>> 0;
}
