import { CoterieError } from '@coterie/errors';
import { replicatedLimits } from '../limits.js';
import type { WriteResult } from './operation.js';

/**
 * Why apply refused a command: nothing of it was applied. It is plain data because it is part of the replicated state:
 * a duplicate of the command gets the same answer.
 */
export type Refusal = { readonly kind: 'refused' } & (
  | { readonly code: 'ERR_COMPACTED'; readonly compactRevision: number }
  | { readonly code: 'ERR_FUTURE_REVISION'; readonly revision: number }
  | { readonly code: 'ERR_TOO_LARGE' | 'ERR_TOO_MANY_OPS' | 'ERR_NO_SPACE'; readonly limit: number }
  | { readonly code: 'ERR_LEASE_NOT_FOUND' | 'ERR_LEASE_EXISTS' | 'ERR_OVERLOADED' }
  | {
      readonly code:
        'ERR_NOT_A_NUMBER' | 'ERR_DUPLICATE_KEY' | 'ERR_CONFLICT' | 'ERR_CORRUPT' | 'ERR_ABORTED' | 'ERR_PERMISSION';
    }
);

/** The result of a command, or its refusal. */
export type CommandOutcome = WriteResult | Refusal;

const texts: Readonly<Record<Refusal['code'], string>> = {
  ERR_COMPACTED: 'the revision is already compacted',
  ERR_FUTURE_REVISION: 'the revision has not been reached yet',
  ERR_TOO_LARGE: 'the operation reads or changes more data than one command allows',
  ERR_TOO_MANY_OPS: 'the transaction has too many operations',
  ERR_NO_SPACE: 'the write would exceed a quota of live bytes: delete keys, or raise the quota',
  ERR_NOT_A_NUMBER: 'the value is not a decimal integer',
  ERR_DUPLICATE_KEY: 'the transaction changes one key twice: combine the changes into one write',
  ERR_CONFLICT: 'an addition in the failure branch would exceed its bounds',
  ERR_CORRUPT: 'the command cannot be decoded by this version',
  ERR_LEASE_NOT_FOUND: 'the lease expired, was revoked or never existed',
  ERR_LEASE_EXISTS: 'a lease with this id already exists',
  ERR_OVERLOADED:
    `the cluster already has ${replicatedLimits.leases} leases (limit leases), or too many keys with a TTL ` +
    `(limits ttlKeys and ttlKeyBytes): delete some, or let them expire`,
  ERR_PERMISSION: 'the lease has keys that this client may not write',
  ERR_ABORTED: 'the call was canceled before it was sent',
};

/** A refusal stores only the value of its limit, which several limits share. */
const limitNames: Readonly<Record<number, string>> = {
  [replicatedLimits.resultBytes]: 'resultBytes or scanBytes',
  [replicatedLimits.scanKeys]: 'scanKeys',
  [replicatedLimits.revisionBytes]: 'revisionBytes',
  [replicatedLimits.revisionBytes / 2]: 'half of revisionBytes',
  [replicatedLimits.changesPerRevision]: 'changesPerRevision, txnRangeEntries or leaseKeys',
  [replicatedLimits.leaseKeys / 2]: 'half of leaseKeys',
};

/** The limits that the delete of a range can reach. A refusal does not say which operation did. */
const deleteLimits: readonly number[] = [
  replicatedLimits.changesPerRevision,
  replicatedLimits.revisionBytes,
  replicatedLimits.scanKeys,
  replicatedLimits.scanBytes,
];

function adviceAt(limit: number): string {
  const name = limitNames[limit];
  if (name === undefined) return '';
  const clear = deleteLimits.includes(limit) ? '. To delete a large range in slices, call clear(kv, range)' : '';
  return `; this is ${name}: split the operation or narrow its ranges${clear}`;
}

/** The error that a caller sees. Its outcome is always known: not applied. */
export function refusalError(refusal: Refusal): CoterieError {
  const { kind: _, code, ...fields } = refusal;
  const figures = Object.entries(fields).map(([name, value]) => ` (${name} ${value})`);
  const advice = refusal.code === 'ERR_TOO_LARGE' ? adviceAt(refusal.limit) : '';
  const message = texts[code] + figures.join('') + advice;
  // A retry frees no leases: the application that holds too many has to release some.
  const lasting = code === 'ERR_OVERLOADED' ? { retryable: false } : {};
  return new CoterieError(code, { message, outcome: 'not-applied', ...lasting, ...fields });
}
