import { ByteReader, ByteWriter, corrupt, replicatedLimits, returnedKey } from '@coterie/kv/commands';
import { hasKey, withKey } from './key-set.js';
import { attachedKeys, emptyLease, keyCount, type LeaseRecord } from './lease-record.js';

/** In the second format, each key is followed by whether it is a job. In the first, its name decides. */
const formats = { jobsByName: 1, jobsRecorded: 2 } as const;
/** The approximate size of a lease without its keys. */
const recordBytes = 40;

/** What a table stores besides its leases. */
export interface LeasesHead {
  /** The last generation that was granted. */
  readonly generation: number;
  /** True from feature level 8. Older builds can read the table only while it is false. */
  readonly recordsJobs: boolean;
}

/** Encodes the leases for checkpoints and snapshots. Their keys are included, so opening a store reads no keys. */
export function writeLeases(head: LeasesHead, count: number, leases: Iterable<LeaseRecord>): Uint8Array {
  const out = writeLeasesHead(head, count);
  for (const lease of leases) writeLease(out, lease, head);
  return out.finish();
}

/** The bytes before the leases. @param keyBytes about the total size of their keys, to size the buffer */
export function writeLeasesHead({ generation, recordsJobs }: LeasesHead, count: number, keyBytes = 0): ByteWriter {
  const out = new ByteWriter(64 + count * recordBytes + keyBytes);
  out.u8(recordsJobs ? formats.jobsRecorded : formats.jobsByName);
  out.uint(generation);
  out.uint(count);
  return out;
}

export function writeLease(out: ByteWriter, lease: LeaseRecord, { recordsJobs }: LeasesHead): void {
  out.uint(lease.id);
  out.uint(lease.generation);
  out.uint(lease.ttlMs);
  out.f64(lease.deadlineMs);
  out.u8(lease.own ? 1 : 0);
  out.uint(lease.bytes);
  out.uint(keyCount(lease));
  for (const key of attachedKeys(lease)) {
    out.text(key);
    if (recordsJobs) out.u8(hasKey(lease.jobs, key) ? 1 : 0);
  }
}

/**
 * It enforces no limit on counts or sizes. `LeaseUse` decides those, and a second opinion could only keep a member from
 * starting.
 *
 * @throws CoterieError ERR_CORRUPT
 */
export function readLeases(bytes: Uint8Array): LeasesHead & { readonly leases: LeaseRecord[] } {
  const from = new ByteReader(bytes);
  const found = from.u8();
  const recordsJobs = found === formats.jobsRecorded;
  if (!recordsJobs && found !== formats.jobsByName) throw corrupt(`format ${found} of the leases`);
  const generation = from.uint();
  const leases: LeaseRecord[] = [];
  for (let count = from.uint(); count > 0; count--) {
    const lease = readLease(from, recordsJobs);
    if (lease.generation <= (leases.at(-1)?.generation ?? -1)) throw corrupt('the leases are not in order');
    leases.push(lease);
  }
  from.end();
  return { generation, recordsJobs, leases };
}

function readLease(from: ByteReader, recordsJobs: boolean): LeaseRecord {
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
