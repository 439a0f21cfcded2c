import type { GrayRule } from '../gray/rules.js';
import type { ConfigAction } from '../policy.js';
import { canonicalJson, sha256 } from '../values.js';
import { decodeRecord } from './records.js';

/** One change of a namespace. It contains no item values. */
export interface AuditEntry {
  readonly namespace: string;
  /** Counts the changes of the namespace from 1, without gaps. */
  readonly sequence: number;
  /** In ms since the epoch, by the actor's clock. */
  readonly at: number;
  readonly actor: string;
  readonly action: ConfigAction;
  readonly comment: string;
  /** The version that the affected instances had before; absent if there was none. */
  readonly from?: number | undefined;
  /** The version that they have afterwards. */
  readonly to?: number | undefined;
  /** The changed keys, cut off at 8 KiB. `changed` is their full count. */
  readonly keys: readonly string[];
  readonly changed: number;
  /** SHA-256 of the diff. */
  readonly diffHash: string;
  /** SHA-256 of the stored release `to`, if this change created it. */
  readonly recordHash?: string | undefined;
  /** The last editor of the draft. */
  readonly editor?: string | undefined;
  readonly draft?: string | undefined;
  readonly gray?: string | undefined;
  /** The rules of the gray after the change. */
  readonly rules?: readonly GrayRule[] | undefined;
  /** The encryption key that a rotation selected. */
  readonly keyId?: string | undefined;
  /** The `hash` of the previous entry; empty for the first. */
  readonly previousHash: string;
  /** SHA-256 of all other fields. */
  readonly hash: string;
}

/** The hash that an entry must have. */
export function auditHashOf(entry: Omit<AuditEntry, 'hash'>): string {
  return sha256(canonicalJson({ ...entry, hash: undefined }));
}

/** @throws CoterieError ERR_CORRUPT */
export function decodeAuditEntry(key: string, text: string): AuditEntry {
  return decodeRecord<AuditEntry>(
    key,
    text,
    ({ sequence, hash }) => Number.isSafeInteger(sequence) && typeof hash === 'string',
  );
}
