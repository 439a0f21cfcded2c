import { CoterieError } from '@coterie/errors';
import type { EmptyBTree } from 'sorted-btree';
import { sortedBtree } from '#engines';

// The class is a CommonJS default export, which Node and bundlers import differently. The empty tree is a named export.
export type Tree = typeof EmptyBTree;

export type Change = readonly [key: string, value: Uint8Array | undefined];

interface WrittenBatch {
  readonly changes: readonly Change[];
  durable: boolean;
}

/** Stands for a record in a block that cannot be read. */
export const unreadable = new Uint8Array(0);

/** What one directory holds; outlives the stores that open it. */
export class ModelContents {
  inUse = false;
  /** The contents that survive any crash. */
  #base: Tree;
  #batches: WrittenBatch[] = [];

  /** @param tree as a running process sees it */
  constructor(public tree: Tree = sortedBtree().EmptyBTree.clone()) {
    this.#base = tree.clone();
  }

  write(changes: readonly Change[]): WrittenBatch {
    const batch = { changes, durable: false };
    this.#batches.push(batch);
    change(this.tree, changes);
    return batch;
  }

  sync(batch: WrittenBatch): WrittenBatch {
    batch.durable = true;
    if (this.#batches.every(({ durable }) => durable)) {
      // The trees are equal now, and sharing one costs nothing.
      this.#base = this.tree.clone();
      this.#batches = [];
    }
    return batch;
  }

  flipBit(key: string, bit: number): boolean {
    const value = this.tree.get(key) as Uint8Array | undefined;
    if (value === undefined || value === unreadable) return false;
    const damaged = Uint8Array.from(value);
    const at = (bit >>> 3) % damaged.length;
    damaged[at] = (damaged[at] as number) ^ (1 << (bit & 7));
    this.tree.set(key, damaged);
    if (this.#base.has(key)) this.#base.set(key, damaged);
    return true;
  }

  damageBlock(first: string, records: number): boolean {
    // Only durable records are in a table block.
    const keys: string[] = [];
    for (const key of this.#base.keys(first) as Iterable<string>) {
      if (keys.push(key) >= records) break;
    }
    for (const key of keys) {
      if (this.tree.get(key) === this.#base.get(key)) this.tree.set(key, unreadable);
      this.#base.set(key, unreadable);
    }
    return keys.length > 0;
  }

  crash(survives: () => boolean): void {
    for (const batch of this.#batches) if (batch.durable || survives()) change(this.#base, batch.changes);
    this.#batches = [];
    this.tree = this.#base.clone();
    this.inUse = false;
  }
}

/** @throws CoterieError ERR_CORRUPT, as LevelDB does for a key whose block is damaged */
export function read(tree: Tree, key: string): Uint8Array | undefined {
  const value = tree.get(key) as Uint8Array | undefined;
  if (value === unreadable) throw damagedBlock();
  return value;
}

export function damagedBlock(): Error {
  return new CoterieError('ERR_CORRUPT', { message: 'a block of a table is damaged' });
}

function change(tree: Tree, changes: readonly Change[]): void {
  for (const [key, value] of changes) {
    if (value === undefined) tree.delete(key);
    else tree.set(key, value);
  }
}
