import type { Head } from './records.js';

const defaultKeep = 100;
/** Keeps one transaction within the store's `txnOps` and `revisionBytes` after `keep` was lowered. */
const deletesPerChange = 32;

/** Removes the releases beyond `keep` from a head, except those in use. @returns the new head and what to delete */
export function applyRetention(head: Head): { readonly head: Head; readonly expired: readonly number[] } {
  const keep = head.keep ?? defaultKeep;
  const inUse = [head.current, ...head.grays.flatMap(({ release, base }) => [release, base])].map(
    (ref) => ref?.version,
  );
  const expired = [...head.releases.slice(0, -keep), ...head.grayReleases.slice(0, -keep)]
    .filter((version) => !inUse.includes(version))
    .slice(0, deletesPerChange);
  const kept = (versions: readonly number[]): number[] => versions.filter((version) => !expired.includes(version));
  return { head: { ...head, releases: kept(head.releases), grayReleases: kept(head.grayReleases) }, expired };
}
