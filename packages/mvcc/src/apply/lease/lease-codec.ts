import { ByteReader, ByteWriter, corrupt, replicatedLimits } from '@coterie/kv/commands';
import { attachedKeys, attachKey, keyCount, type LeaseRecord } from './lease-record.js';

const format = 1;
/** The approximate size of a lease without its keys. */
const recordBytes = 40;

/** Encodes the leases for checkpoints and snapshots. Their keys are included, so opening a store reads no keys. */
export function writeLeases(generation: number, count: number, leases: Iterable<LeaseRecord>): Uint8Array {
  const out = writeLeasesHead(generation, count);
  for (const lease of leases) writeLease(out, lease);
  return out.finish();
}

/** The bytes before the leases. @param keyBytes about the total size of their keys, to size the buffer */
export function writeLeasesHead(generation: number, count: number, keyBytes = 0): ByteWriter {
  const out = new ByteWriter(64 + count * recordBytes + keyBytes);
  out.u8(format);
  out.uint(generation);
  out.uint(count);
  return out;
}

export function writeLease(out: ByteWriter, lease: LeaseRecord): void {
  out.uint(lease.id);
  out.uint(lease.generation);
  out.uint(lease.ttlMs);
  out.f64(lease.deadlineMs);
  out.u8(lease.own ? 1 : 0);
  out.uint(lease.bytes);
  out.uint(keyCount(lease));
  for (const key of attachedKeys(lease)) out.text(key);
}

/** @throws CoterieError ERR_CORRUPT */
export function readLeases(bytes: Uint8Array): { readonly generation: number; readonly leases: LeaseRecord[] } {
  const from = new ByteReader(bytes);
  const found = from.u8();
  if (found !== format) throw corrupt(`format ${found} of the leases`);
  const generation = from.uint();
  const leases: LeaseRecord[] = [];
  for (let count = from.uint(replicatedLimits.leases + replicatedLimits.ttlKeys); count > 0; count--) {
    const lease = readLease(from);
    if (lease.generation <= (leases.at(-1)?.generation ?? -1)) throw corrupt('the leases are not in order');
    leases.push(lease);
  }
  from.end();
  return { generation, leases };
}

function readLease(from: ByteReader): LeaseRecord {
  const id = from.uint();
  const generation = from.uint();
  const ttlMs = from.uint();
  const deadlineMs = from.f64();
  if (!Number.isFinite(deadlineMs)) throw corrupt(`a deadline of ${deadlineMs}`);
  const own = from.flag();
  const bytes = from.uint(replicatedLimits.revisionBytes);
  const lease = { id, generation, ttlMs, deadlineMs, own, attached: undefined, bytes, heapMs: deadlineMs, heapAt: -1 };
  const count = from.uint(replicatedLimits.leaseKeys);
  for (let more = count; more > 0; more--) attachKey(lease, from.text(replicatedLimits.keyBytes));
  if (keyCount(lease) !== count) throw corrupt('a lease has a key twice');
  return lease;
}
