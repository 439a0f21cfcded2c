import type { BinaryKey, KeyRange } from './binary-key.js';
import { rangesOverlap } from './key-range.js';

interface Node<P> {
  readonly start: BinaryKey;
  readonly end: BinaryKey | undefined;
  readonly value: P;
  readonly priority: number;
  left: Node<P> | undefined;
  right: Node<P> | undefined;
  /** The greatest end in this subtree, or undefined if one of its ranges is unbounded. */
  maxEnd: BinaryKey | undefined;
}

/**
 * An interval tree (Cormen et al.), ordered by start. Each node stores the greatest end in its subtree, so a search
 * skips subtrees that end before the key. It is balanced as a treap, with priorities derived from a counter instead of
 * randomness, because simulated runs must replay.
 */
export class RangeTree<P> {
  #root: Node<P> | undefined;
  #count = 0;

  get(range: KeyRange): P | undefined {
    let node = this.#root;
    while (node !== undefined) {
      const order = compare(range, node);
      if (order === 0) return node.value;
      node = order < 0 ? node.left : node.right;
    }
    return undefined;
  }

  /** The range must not be in the tree. */
  add({ start, end }: KeyRange, value: P): void {
    const priority = hash(++this.#count);
    this.#root = insert(this.#root, { start, end, value, priority, left: undefined, right: undefined, maxEnd: end });
  }

  /** The range must be in the tree. */
  delete(range: KeyRange): void {
    this.#root = remove(this.#root, range);
  }

  /** Calls back for each range that holds the key. */
  find(key: BinaryKey, found: (value: P) => void): void {
    visit(this.#root, key, found);
  }

  /** The values of the ranges that overlap this one. */
  overlapping(range: KeyRange): P[] {
    const found: P[] = [];
    collect(this.#root, range, found);
    return found;
  }
}

function collect<P>(node: Node<P> | undefined, range: KeyRange, found: P[]): void {
  for (; node !== undefined && isBefore(range.start, node.maxEnd); node = node.right) {
    collect(node.left, range, found);
    if (rangesOverlap(range, node as KeyRange)) found.push(node.value);
    else if (!isBefore(node.start, range.end)) return;
  }
}

function visit<P>(node: Node<P> | undefined, key: BinaryKey, found: (value: P) => void): void {
  for (; node !== undefined; node = node.right) {
    if (!isBefore(key, node.maxEnd)) return;
    visit(node.left, key, found);
    if (key < node.start) return;
    if (isBefore(key, node.end)) found(node.value);
  }
}

/** Depth is logarithmic, so recursion is short. */
function insert<P>(tree: Node<P> | undefined, node: Node<P>): Node<P> {
  if (tree === undefined) return node;
  if (node.priority > tree.priority) {
    [node.left, node.right] = split(tree, node);
    return updateMaxEnd(node);
  }
  if (compare(node, tree) < 0) tree.left = insert(tree.left, node);
  else tree.right = insert(tree.right, node);
  return updateMaxEnd(tree);
}

function split<P>(tree: Node<P> | undefined, at: Node<P>): [Node<P> | undefined, Node<P> | undefined] {
  if (tree === undefined) return [undefined, undefined];
  if (compare(tree, at) < 0) {
    const [left, right] = split(tree.right, at);
    tree.right = left;
    return [updateMaxEnd(tree), right];
  }
  const [left, right] = split(tree.left, at);
  tree.left = right;
  return [left, updateMaxEnd(tree)];
}

function remove<P>(tree: Node<P> | undefined, range: KeyRange): Node<P> | undefined {
  if (tree === undefined) return undefined;
  const order = compare(range, tree);
  if (order === 0) return join(tree.left, tree.right);
  if (order < 0) tree.left = remove(tree.left, range);
  else tree.right = remove(tree.right, range);
  return updateMaxEnd(tree);
}

/** All ranges of `left` must sort before those of `right`. */
function join<P>(left: Node<P> | undefined, right: Node<P> | undefined): Node<P> | undefined {
  if (left === undefined) return right;
  if (right === undefined) return left;
  if (left.priority > right.priority) {
    left.right = join(left.right, right);
    return updateMaxEnd(left);
  }
  right.left = join(left, right.left);
  return updateMaxEnd(right);
}

function updateMaxEnd<P>(node: Node<P>): Node<P> {
  const { left, right } = node;
  let maxEnd = node.end;
  if (left !== undefined) maxEnd = later(maxEnd, left.maxEnd);
  if (right !== undefined) maxEnd = later(maxEnd, right.maxEnd);
  node.maxEnd = maxEnd;
  return node;
}

function compare(
  a: { start: string; end?: string | undefined },
  b: { start: string; end?: string | undefined },
): number {
  if (a.start !== b.start) return a.start < b.start ? -1 : 1;
  if (a.end === b.end) return 0;
  return isBefore(a.end, b.end) ? -1 : 1;
}

function isBefore(a: string | undefined, end: string | undefined): boolean {
  return a !== undefined && (end === undefined || a < end);
}

function later(a: string | undefined, b: string | undefined): string | undefined {
  return isBefore(a, b) ? b : a;
}

/** The finalizer of MurmurHash3. */
function hash(count: number): number {
  let mixed = count;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}
