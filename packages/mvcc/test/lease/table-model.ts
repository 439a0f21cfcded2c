import { ByteWriter, returnedKey } from '@coterie/kv/commands';
import type { KeyRecord } from '@coterie/store';
import { LeaseTable, pickedIdsAbove } from '../../src/apply/lease/lease-table.js';
import { entryBytes } from '../../src/apply/txn/record.js';

interface Lease {
  readonly id: number;
  readonly ttlMs: number;
  readonly own: boolean;
  generation: number;
  deadlineMs: number;
  /** Whether each key is a job. */
  readonly keys: Map<string, boolean>;
}

const value = new Uint8Array(200);
const recordOf = (lease: number | undefined): KeyRecord | undefined =>
  lease === undefined ? undefined : { value, createRevision: 2, modRevision: 2, version: 1, lease, crc32c: 0 };

/** Makes each change in a lease table and in plain maps. */
export class TableModel {
  table = new LeaseTable();
  nowMs = 0;
  readonly leases = new Map<number, Lease>();
  readonly owners = new Map<string, number>();
  #generation = pickedIdsAbove;
  #recordsJobs = false;

  grant(own: boolean, ttlMs: number, chosenId?: number): number {
    const generation = (this.#generation = this.table.nextGeneration(undefined, 0));
    const grant = { id: chosenId ?? generation, generation, ttlMs, own };
    this.table.grant(grant, this.nowMs);
    this.leases.set(grant.id, { ...grant, deadlineMs: this.nowMs + ttlMs, keys: new Map() });
    return grant.id;
  }

  /** Without a lease, the key is deleted. */
  put(key: string, id: number | undefined, job = false): void {
    const former = this.leases.get(this.owners.get(key) ?? 0);
    const events = [{ key, before: recordOf(former?.id), after: recordOf(id) }];
    this.table.committed({ revision: 3, events }, job ? new Set([key]) : undefined);
    former?.keys.delete(key);
    this.leases.get(id ?? 0)?.keys.set(key, this.#recordsJobs ? job : returnedKey(key) !== undefined);
    if (former?.own && former.keys.size === 0) this.leases.delete(former.id);
    if (id === undefined) this.owners.delete(key);
    else this.owners.set(key, id);
  }

  renew(id: number): void {
    const lease = this.leases.get(id)!;
    lease.deadlineMs = this.nowMs + lease.ttlMs;
    this.table.renew(id, this.nowMs);
  }

  end(id: number): void {
    for (const key of this.table.keysOf(id)) this.put(key, undefined);
    this.table.end(id);
    this.leases.delete(id);
  }

  shift(gap: number): void {
    this.table = LeaseTable.shifted(this.table.pages(), gap);
    this.#generation += gap;
    for (const lease of this.leases.values()) lease.generation += gap;
  }

  recordJobs(hadJobs: boolean): void {
    this.table.beginRecordingJobs(hadJobs);
    this.#recordsJobs = true;
    for (const { keys } of hadJobs ? [] : this.leases.values()) for (const key of keys.keys()) keys.set(key, false);
  }

  /** The bytes that the table must have, written without its codec. */
  encode(): Uint8Array {
    const out = new ByteWriter(1_024);
    for (const number of [this.#recordsJobs ? 2 : 1, this.#generation, this.leases.size]) out.uint(number);
    for (const { id, generation, ttlMs, deadlineMs, own, keys } of this.leases.values()) {
      const bytes = [...keys.keys()].reduce((sum, key) => sum + entryBytes(key, recordOf(id)!), 0);
      for (const number of [id, generation, ttlMs]) out.uint(number);
      out.f64(deadlineMs);
      for (const number of [Number(own), bytes, keys.size]) out.uint(number);
      for (const [key, job] of keys) {
        out.text(key);
        if (this.#recordsJobs) out.u8(Number(job));
      }
    }
    return out.finish();
  }
}
