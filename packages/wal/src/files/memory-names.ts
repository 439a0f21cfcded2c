import type { Random } from '@coterie/raft';
import { MemoryInode } from './memory-inode.js';

/** A simulated directory: the names that processes see, and the durable ones. */
export class MemoryDirectory {
  cached = new Map<string, MemoryNode>();
  durable = new Map<string, MemoryNode>();
}
export type MemoryNode = MemoryInode | MemoryDirectory;

/** One change of names that is atomic: a rename sets one and removes another. */
interface NameChange {
  readonly set?: { readonly in: MemoryDirectory; readonly name: string; readonly node: MemoryNode };
  readonly remove?: { readonly in: MemoryDirectory; readonly name: string };
}

/** A failure as `node:fs` throws it. */
export function systemError(code: string, operation: string, path: string): Error {
  return Object.assign(new Error(`${code}: simulated, ${operation} '${path}'`), { code, syscall: operation, path });
}

/** The tree of names of a simulated disk. A change is durable once one of the directories it touches was synced. */
export class MemoryNames {
  readonly #root = new MemoryDirectory();
  readonly #ignoreCase: boolean;
  #pending: NameChange[] = [];

  constructor(ignoreCase: boolean) {
    this.#ignoreCase = ignoreCase;
  }

  find(path: string): MemoryNode | undefined {
    let node: MemoryNode | undefined = this.#root;
    for (const name of parts(path))
      node = node instanceof MemoryDirectory ? node.cached.get(this.#spelling(node, name)) : undefined;
    return node;
  }

  file(path: string, operation: string): MemoryInode {
    const node = this.find(path);
    if (node instanceof MemoryInode) return node;
    throw systemError(node === undefined ? 'ENOENT' : 'EISDIR', operation, path);
  }

  directory(path: string, operation: string): MemoryDirectory {
    const node = this.find(path);
    if (node instanceof MemoryDirectory) return node;
    throw systemError(node === undefined ? 'ENOENT' : 'ENOTDIR', operation, path);
  }

  create(path: string): MemoryInode {
    const { directory, name } = this.#place(path, 'open');
    if (directory.cached.has(name)) throw systemError('EEXIST', 'open', path);
    const node = new MemoryInode();
    this.#change({ set: { in: directory, name, node } });
    return node;
  }

  rename(from: string, to: string): void {
    const node = this.find(from);
    if (node === undefined) throw systemError('ENOENT', 'rename', from);
    const source = this.#place(from, 'rename');
    const target = this.#place(to, 'rename');
    if (target.directory.cached.get(target.name) instanceof MemoryDirectory)
      throw systemError('ENOTEMPTY', 'rename', to);
    if (source.directory === target.directory && source.name === target.name) return;
    this.#change({
      set: { in: target.directory, name: target.name, node },
      remove: { in: source.directory, name: source.name },
    });
  }

  unlink(path: string): void {
    this.file(path, 'unlink');
    const { directory, name } = this.#place(path, 'unlink');
    this.#change({ remove: { in: directory, name } });
  }

  /** @param synced false: the process stops before it could sync the names */
  mkdir(path: string, synced: boolean): void {
    let directory = this.#root;
    for (const name of parts(path)) {
      let next = directory.cached.get(this.#spelling(directory, name));
      if (next === undefined) {
        next = new MemoryDirectory();
        this.#change({ set: { in: directory, name, node: next } });
      }
      if (synced) this.sync(directory);
      if (!(next instanceof MemoryDirectory)) throw systemError('ENOTDIR', 'mkdir', path);
      directory = next;
    }
  }

  sync(directory: MemoryDirectory): void {
    this.#pending = this.#pending.filter((change) => {
      if (change.set?.in !== directory && change.remove?.in !== directory) return true;
      apply(change, 'durable');
      return false;
    });
  }

  /**
   * Power is lost: of the changes of names that were not synced, a beginning survives (a journal) or any subset (POSIX
   * allows it).
   * @returns how many were lost
   */
  crash(random: Random): number {
    const journal = random.nextInt(2) === 0;
    const kept = random.nextInt(this.#pending.length + 1);
    let lost = 0;
    this.#pending.forEach((change, i) => {
      if (journal ? i < kept : random.nextInt(2) === 0) apply(change, 'durable');
      else lost++;
    });
    this.#pending = [];
    for (const { node } of this.#walk('durable'))
      if (node instanceof MemoryDirectory) node.cached = new Map(node.durable);
    return lost;
  }

  /** Copies everything that processes see in another tree, as durable content. */
  copyFrom(other: MemoryNames): void {
    for (const { path, node } of other.#walk('cached')) {
      if (node instanceof MemoryDirectory) {
        this.mkdir(path, true);
        continue;
      }
      const content = new Uint8Array(node.size);
      node.read(content, 0);
      const copy = this.create(path);
      copy.write(content, 0);
      copy.sync();
      this.sync(this.#place(path, 'open').directory);
    }
  }

  /** Every file that processes see, with its path. */
  *files(): Generator<{ readonly path: string; readonly node: MemoryInode }> {
    for (const { path, node } of this.#walk('cached')) if (node instanceof MemoryInode) yield { path, node };
  }

  *#walk(view: 'cached' | 'durable'): Generator<{ readonly path: string; readonly node: MemoryNode }> {
    const waiting: { path: string; node: MemoryNode }[] = [{ path: '', node: this.#root }];
    for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
      yield next;
      if (next.node instanceof MemoryInode) continue;
      for (const [name, node] of next.node[view]) waiting.push({ path: `${next.path}/${name}`, node });
    }
  }

  #place(path: string, operation: string): { readonly directory: MemoryDirectory; readonly name: string } {
    const names = parts(path);
    const name = names.pop();
    if (name === undefined) throw systemError('EINVAL', operation, path);
    const directory = this.directory(names.join('/'), operation);
    return { directory, name: this.#spelling(directory, name) };
  }

  /** A name as the directory stores it, if it has that name. */
  #spelling({ cached }: MemoryDirectory, name: string): string {
    if (!this.#ignoreCase || cached.has(name)) return name;
    const lower = name.toLowerCase();
    return [...cached.keys()].find((stored) => stored.toLowerCase() === lower) ?? name;
  }

  #change(change: NameChange): void {
    apply(change, 'cached');
    this.#pending.push(change);
  }
}

function apply({ set, remove }: NameChange, view: 'cached' | 'durable'): void {
  remove?.in[view].delete(remove.name);
  set?.in[view].set(set.name, set.node);
}

function parts(path: string): string[] {
  return path.split('/').filter((part) => part !== '' && part !== '.');
}
