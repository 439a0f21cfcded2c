import { nextTurn, type Defer } from '../completion.js';
import type { FrozenState, StoreState } from '../types.js';
import { joinPages, lengthOf, type Page, toPages, wholePage } from './paged-bytes.js';

/** Not a property, so that `{ ...state, leases }` cannot carry the pages of other leases along. */
const pagesByState = new WeakMap<object, readonly Page[]>();

/**
 * A state whose leases stay in pages. Reading its `leases` joins them, as does a spread, which takes 100 MB for the
 * largest table. So use {@link leasePages}, and derive other states with this function.
 */
export function withLeasePages(
  from: Omit<StoreState, 'leases'>,
  pages: readonly Page[],
  changes?: Partial<Omit<StoreState, 'leases'>>,
): StoreState {
  let joined: Uint8Array | undefined;
  const leases = { enumerable: true, get: (): Uint8Array => (joined ??= joinPages(leasePages(state))) };
  const state = Object.defineProperties({}, { ...Object.getOwnPropertyDescriptors(from), leases }) as StoreState;
  pagesByState.set(state, pages);
  return Object.assign(state, changes);
}

/** The encoded leases of any state. */
export function leasePages(state: StoreState): readonly Page[] {
  return pagesByState.get(state) ?? toPages(state.leases);
}

/** Moves the leases out of a state, so that each page can be freed once it is read. */
export function* takeLeasePages(state: StoreState): Generator<Page> {
  const pages = leasePages(state).toReversed();
  pagesByState.set(state, []);
  while (pages.length > 0) yield pages.pop()!;
}

/** The size of the encoded leases. */
export function leaseBytes(state: StoreState): number {
  return lengthOf(pagesByState.get(state) ?? [wholePage(state.leases)]);
}

/** Encodes a frozen state's leases in slices. The result is the state at the freeze, however long this takes. */
export async function encodedState(frozen: FrozenState, defer: Defer): Promise<StoreState> {
  const { leases } = frozen;
  if (leases instanceof Uint8Array) return withLeasePages(frozen, toPages(leases));
  while (!leases.step()) await nextTurn(defer);
  return withLeasePages(frozen, leases.pages?.() ?? toPages(leases.finish()));
}
