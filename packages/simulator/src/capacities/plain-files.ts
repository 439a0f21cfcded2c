import { MemoryDisk } from '@coterie/mvcc/testing';
import type { FileHandle, FileSystem } from '@coterie/wal';

const pageBytes = 64 * 1024;
const zeros = Buffer.alloc(pageBytes);

/** A sparse file. */
class Content {
  size = 0;
  readonly #pages: (Uint8Array | undefined)[] = [];

  read(into: Uint8Array, position: number): number {
    const found = into.subarray(0, Math.max(0, this.size - position));
    for (const [part, page, at] of byPage(found, position))
      part.set((this.#pages[page] ?? zeros).subarray(at, at + part.length));
    return found.length;
  }

  write(bytes: Uint8Array, position: number): void {
    this.size = Math.max(this.size, position + bytes.length);
    for (const [part, page, at] of byPage(bytes, position))
      if (page in this.#pages || !zeros.equals(part)) (this.#pages[page] ??= new Uint8Array(pageBytes)).set(part, at);
  }

  truncate(size: number): void {
    if (size < this.size) this.write(new Uint8Array(this.size - size), size);
    this.size = size;
  }
}

function* byPage(bytes: Uint8Array, position: number): Generator<[part: Uint8Array, page: number, at: number]> {
  for (let done = 0; done < bytes.length;) {
    const at = (position + done) % pageBytes;
    yield [bytes.subarray(done, done + pageBytes - at), Math.floor((position + done) / pageBytes), at];
    done += pageBytes - at;
  }
}

/**
 * A `MemoryDisk` that never crashes, and is therefore several times as fast with bulk data. It keeps its names, but
 * each of its files holds only the number of a plain content.
 */
export function plainDisk(options: ConstructorParameters<typeof MemoryDisk>[0]): MemoryDisk {
  const disk = new MemoryDisk(options);
  const names = { ...disk.files };
  const contents: Content[] = [];
  const number = Buffer.alloc(4);
  const contentOf = (file: FileHandle): Content => {
    names.read(file, number, 0);
    return contents[number.readUInt32LE()]!;
  };
  const replaced: Partial<FileSystem> = {
    open: (path, mode) => {
      const file = names.open(path, mode);
      if (mode !== 'create') return file;
      number.writeUInt32LE(contents.push(new Content()) - 1);
      names.write(file, number, 0);
      return file;
    },
    read: (file, into, position) => contentOf(file).read(into, position),
    write: (file, bytes, position) => contentOf(file).write(bytes, position),
    truncate: (file, size) => contentOf(file).truncate(size),
    size: (file) => contentOf(file).size,
    readFile: (path) => {
      const content = contents[Buffer.from(names.readFile(path)).readUInt32LE()]!;
      const bytes = new Uint8Array(content.size);
      content.read(bytes, 0);
      return bytes;
    },
  };
  // In place, because the background operations call this object.
  Object.assign(disk.files, replaced);
  return disk;
}
