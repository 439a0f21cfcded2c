import { type Page, PatchWriter } from '@coterie/store';
import { encodeKeys } from './lease-codec.js';
import type { LeaseRecord } from './lease-record.js';

/** A page, or a function that encodes it on demand. */
export type PagePart = Page | (() => Page);

const noBase = new Uint8Array(0);
const frozen = new WeakMap<LeaseRecord, { readonly recordsJobs: boolean; readonly page: () => Page }>();

/** The present keys of a large lease, as a page of their own. A renewal neither encodes nor writes it again. */
export function freezeKeys(lease: LeaseRecord, recordsJobs: boolean): () => Page {
  const earlier = frozen.get(lease);
  if (earlier?.recordsJobs === recordsJobs) return earlier.page;
  const page = once(() => {
    earlier?.page();
    const patch = new PatchWriter(noBase);
    patch.insert(encodeKeys(lease, recordsJobs));
    return patch.finish();
  });
  frozen.set(lease, { recordsJobs, page });
  return page;
}

/** Call this before the keys of a lease change, and after `LeasePage.changing`, which may freeze them. */
export function keysChanging(lease: LeaseRecord): void {
  if (typeof lease.attached !== 'object') return;
  frozen.get(lease)?.page();
  frozen.delete(lease);
}

/** Releases the function after its call, and with it all that it refers to. */
export function once<T extends object>(compute: (() => T) | undefined): () => T {
  let result: T | undefined;
  return () => {
    result ??= compute!();
    compute = undefined;
    return result;
  };
}
