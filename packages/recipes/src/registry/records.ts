import type { AnyKv, Kv } from '@coterie/kv';
import type { InstanceRecord } from './instance.js';

/** Announces that an instance is draining. */
export interface Leaving {
  /** Its service. */
  readonly service: string;
}

/** A process that picks instances. */
export interface Reader {
  /** It has seen every drain that was announced up to this revision. */
  readonly seen: number;
}

/** Any value that the registry stores. */
export type RegistryRecord = InstanceRecord | Leaving | Reader;

/** A view of the store with the registry's encodings. */
export function recordsOf(kv: AnyKv): Kv<string, RegistryRecord> {
  return kv.withEncoding<RegistryRecord>({ value: 'json' }).withEncoding({ key: 'utf8' });
}
