import { invalidWrite } from '@coterie/errors';
import { callControl, textToKey, type CallOptions } from '@coterie/kv';
import { prefixRange } from '@coterie/kv/commands';
import type { Engine, QuotaInfo } from '../api/engine.js';
import type { Quotas } from '../api/peer.js';
import { isWhole } from '../options/value-checks.js';

/** The calls of {@link Quotas} over the engine's boundary. */
export function quotaCalls(engine: Pick<Engine, 'write' | 'quotas'>): Quotas {
  return {
    set: async (quota, opts?: CallOptions): Promise<void> => {
      const { bytes } = plain(quota, ['prefix', 'bytes']);
      if (!isWhole(bytes, 0)) throw invalidWrite('bytes', 'must be a non-negative whole number of bytes');
      const prefix = prefixOf(quota);
      await engine.write({ kind: 'setQuota', prefix, bytes, range: prefixRange(prefix) }, callControl(opts));
    },
    remove: async (quota, opts?: CallOptions): Promise<void> => {
      plain(quota, ['prefix']);
      await engine.write({ kind: 'removeQuota', prefix: prefixOf(quota) }, callControl(opts));
    },
    list: async (opts?: CallOptions): Promise<readonly QuotaInfo[]> => engine.quotas(null, callControl(opts)),
  };
}

function prefixOf({ prefix }: { readonly prefix?: string | undefined }): string {
  return prefix === undefined ? '' : textToKey(prefix, 'prefix');
}

/** Refuses unknown properties: a misspelled `prefix` must not set the store-wide quota. */
function plain(given: unknown, names: readonly string[]): Readonly<Record<string, unknown>> {
  if (typeof given !== 'object' || given === null) throw invalidWrite('quota', 'must be an object');
  for (const name of Object.keys(given))
    if (!names.includes(name)) throw invalidWrite(`quota.${name}`, 'is not a known property');
  return given as Readonly<Record<string, unknown>>;
}
