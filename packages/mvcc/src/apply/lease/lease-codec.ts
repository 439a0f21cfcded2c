import { type ByteReader, ByteWriter, corrupt, replicatedLimits, returnedKey } from '@coterie/kv/commands';
import { hasKey, withKey } from './key-set.js';
import { attachedKeys, emptyLease, keyCount, type LeaseRecord } from './lease-record.js';

/** In the second format, each key is followed by whether it is a job. In the first, its name decides. */
const formats = { jobsByName: 1, jobsRecorded: 2 } as const;

/** What a table stores besides its leases. */
export interface LeasesHead {
  /** The last generation that was granted. */
  readonly generation: number;
  /** True from feature level 8. Older builds can read the table only while it is false. */
  readonly recordsJobs: boolean;
}

/** The bytes before the leases. */
export function writeLeasesHead({ generation, recordsJobs }: LeasesHead, count: number): Uint8Array {
  const out = new ByteWriter(64);
  out.u8(recordsJobs ? formats.jobsRecorded : formats.jobsByName);
  out.uint(generation);
  out.uint(count);
  return out.finish();
}

/** For checkpoints and snapshots. Its keys are included, so opening a store reads no keys. */
export function encodeLease(lease: LeaseRecord, recordsJobs: boolean): Uint8Array {
  return writeKeys(writeFields(lease), lease, recordsJobs).finish();
}

/** The part of {@link encodeLease} before the keys. */
export const encodeFields = (lease: LeaseRecord): Uint8Array => writeFields(lease).finish();

/** The keys' part of {@link encodeLease}. */
export const encodeKeys = (lease: LeaseRecord, recordsJobs: boolean): Uint8Array =>
  writeKeys(new ByteWriter(4096), lease, recordsJobs).finish();

function writeFields(lease: LeaseRecord): ByteWriter {
  const out = new ByteWriter(128);
  out.uint(lease.id);
  out.uint(lease.generation);
  out.uint(lease.ttlMs);
  out.f64(lease.deadlineMs);
  out.u8(lease.own ? 1 : 0);
  out.uint(lease.bytes);
  out.uint(keyCount(lease));
  return out;
}

function writeKeys(out: ByteWriter, lease: LeaseRecord, recordsJobs: boolean): ByteWriter {
  for (const key of attachedKeys(lease)) {
    out.text(key);
    if (recordsJobs) out.u8(hasKey(lease.jobs, key) ? 1 : 0);
  }
  return out;
}

/** @throws CoterieError ERR_CORRUPT */
export function readLeasesHead(from: ByteReader): LeasesHead & { readonly count: number } {
  const found = from.u8();
  const recordsJobs = found === formats.jobsRecorded;
  if (!recordsJobs && found !== formats.jobsByName) throw corrupt(`format ${found} of the leases`);
  return { recordsJobs, generation: from.uint(), count: from.uint() };
}

/**
 * It enforces no limit on counts or sizes. `LeaseUse` enforces those, and a second check that disagreed would only keep
 * a member from starting.
 *
 * @throws CoterieError ERR_CORRUPT
 */
export function readLease(from: ByteReader, recordsJobs: boolean): LeaseRecord {
  const id = from.uint();
  const generation = from.uint();
  const ttlMs = from.uint();
  const deadlineMs = from.f64();
  if (!Number.isFinite(deadlineMs)) throw corrupt(`a deadline of ${deadlineMs}`);
  const own = from.flag();
  const lease = emptyLease({ id, generation, ttlMs, own }, deadlineMs);
  lease.bytes = from.uint();
  const count = from.uint();
  for (let more = count; more > 0; more--) {
    const key = from.text(replicatedLimits.keyBytes);
    lease.attached = withKey(lease.attached, key);
    if (recordsJobs ? from.flag() : returnedKey(key) !== undefined) lease.jobs = withKey(lease.jobs, key);
  }
  if (keyCount(lease) !== count) throw corrupt('a lease has a key twice');
  return lease;
}
