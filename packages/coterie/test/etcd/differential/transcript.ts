import type { ServerState } from './requests.js';

/** They identify the server, so only their presence is compared. */
const identities = new Set(['cluster_id', 'member_id', 'raft_term']);

/**
 * A message as one line that is equal for servers that behave equally. Default values are omitted. Revisions count
 * from the program's start (`@0`), so that one difference does not fail all later programs.
 */
export function lineOf(message: unknown, { base, picked }: ServerState): string {
  return JSON.stringify(message, function (this: Record<string, unknown>, name, value: unknown) {
    const original = this[name];
    if (Buffer.isBuffer(original)) return original.length === 0 ? undefined : original.toString('latin1');
    if (name !== '' && (value === null || value === false || value === '' || value === '0')) return undefined;
    if (identities.has(name)) return '*';
    if ((name.endsWith('revision') || name === 'rev') && Number(value) > 0) return `@${Number(value) - base}`;
    if ((name === 'ID' || name === 'lease') && picked.includes(value as string)) {
      return `picked ${picked.indexOf(value as string)}`;
    }
    return value;
  });
}

/** Describes the first line in which two transcripts differ, or returns undefined. An aborted program differs. */
export function firstDifference(ofEtcd: readonly string[], ofCoterie: readonly string[]): string | undefined {
  for (let i = 0; i < Math.max(ofEtcd.length, ofCoterie.length); i++) {
    if (ofEtcd[i] === ofCoterie[i] && ofEtcd[i]?.startsWith('aborted') !== true) continue;
    return `line ${i + 1}\n  etcd:    ${ofEtcd[i] ?? 'nothing'}\n  Coterie: ${ofCoterie[i] ?? 'nothing'}`;
  }
  return undefined;
}
