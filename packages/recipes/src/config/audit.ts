import { invalidWrite } from '@coterie/errors';
import type { EndlessOptions } from '@coterie/kv';
import { checkFlag, endlessOptions } from '../kernel/arguments.js';
import { checkInteger } from '../kernel/numbers.js';
import type { Context } from './context.js';
import { auditHashOf, decodeAuditEntry, type AuditEntry } from './storage/audit-entry.js';
import { entriesOf } from './storage/pages.js';
import type { Snapshot } from './storage/snapshot.js';
import { sha256 } from './values.js';

/** Which audit entries to read. */
export interface AuditOptions extends EndlessOptions {
  /** Only entries from this time on: a `Date`, or ms since the epoch. */
  since?: Date | number | undefined;
  limit?: number | undefined;
  /** Newest first. Default: oldest first. */
  reverse?: boolean | undefined;
}

/** A position in the audit chain. Stored outside the cluster, it lets `verifyAudit` detect a rewritten chain. */
export interface AuditAnchor {
  readonly sequence: number;
  readonly hash: string;
}

/** The result of `verifyAudit`. `sequence` and `hash` identify the last entry that passed. */
export interface AuditVerification extends AuditAnchor {
  readonly ok: boolean;
  /** The first fault, unless `ok`. */
  readonly problem?: string;
}

const entriesPerPage = 256;

/** Reads the audit log of a namespace. */
export async function* auditOf({ kv, keys }: Context, opts?: AuditOptions): AsyncGenerator<AuditEntry, undefined> {
  const { since = 0, limit, reverse, signal } = endlessOptions(opts, ['since', 'limit', 'reverse']);
  const sinceMs = since instanceof Date ? since.getTime() : since;
  if (!Number.isFinite(sinceMs)) throw invalidWrite('since', 'must be a valid Date or ms since the epoch');
  if (limit !== undefined) checkInteger('limit', limit, 1);
  checkFlag(reverse, 'reverse');
  let count = 0;
  for await (const { key, value } of entriesOf(kv, keys.audits, entriesPerPage, () => ({ signal, reverse }))) {
    const entry = decodeAuditEntry(key, value);
    if (entry.at < sinceMs) continue;
    yield entry;
    if (++count === limit) break;
  }
  return undefined;
}

/** Checks the hash chain, its end against the head, and every stored release against the entry that created it. */
export async function verifyAudit(
  context: Context,
  snapshot: Snapshot,
  anchor?: AuditAnchor,
): Promise<AuditVerification> {
  const { kv, keys, name } = context;
  const { head } = snapshot;
  const read = () => snapshot.readOptions();
  let last: AuditAnchor = { sequence: 0, hash: '' };
  const failed = (problem: string): AuditVerification => ({ ok: false, ...last, problem });
  const recordHashes = new Map<string, string>();
  for await (const { key, value } of entriesOf(kv, keys.audits, entriesPerPage, read)) {
    const sequence = last.sequence + 1;
    if (key !== keys.audit(sequence)) return failed(`entry ${sequence} is missing`);
    const entry = intactEntry(key, value);
    if (entry?.sequence !== sequence || entry.namespace !== name) return failed(`entry ${sequence} was altered`);
    if (entry.previousHash !== last.hash) return failed(`entry ${sequence} does not follow the previous entry`);
    if (sequence === anchor?.sequence && entry.hash !== anchor.hash)
      return failed(`entry ${sequence} differs from the anchor`);
    if (entry.recordHash !== undefined) recordHashes.set(keys.release(entry.to!), entry.recordHash);
    last = { sequence, hash: entry.hash };
  }
  if (last.sequence < Math.max(head.sequence, anchor?.sequence ?? 0))
    return failed(`entry ${last.sequence + 1} is missing`);
  if (last.hash !== head.auditHash) return failed('the last entry does not match the head of the namespace');

  const inUse = [head.current, ...head.grays.map(({ release }) => release)].flatMap((ref) => ref?.version ?? []);
  const missing = new Set([...inUse, ...head.releases, ...head.grayReleases].map((version) => keys.release(version)));
  for await (const { key, value } of entriesOf(kv, keys.releases, 16, read)) {
    if (recordHashes.get(key) !== sha256(value)) return failed(`'${key}' does not match its audit entry`);
    missing.delete(key);
  }
  const [deleted] = missing;
  return deleted === undefined ? { ok: true, ...last } : failed(`'${deleted}' was deleted`);
}

function intactEntry(key: string, text: string): AuditEntry | undefined {
  try {
    const entry = decodeAuditEntry(key, text);
    return auditHashOf(entry) === entry.hash ? entry : undefined;
  } catch {
    // Also a stack overflow, from an entry that is nested too deeply.
    return undefined;
  }
}
