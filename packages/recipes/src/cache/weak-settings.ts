import { emitsWarnings, type Logger } from '@coterie/kv';
import type { CacheLoader, CacheSettings, CacheStore } from './cache-options.js';

/** Settings that do not retain the application's functions. */
export interface WeakSettings extends CacheSettings {
  /** `load` and `l2` may be called only while something retains this. */
  readonly original: WeakRef<CacheSettings>;
}

/**
 * The store retains an open cache until the application's handle is collected. The application's functions often retain
 * that handle, if only through a scope that they share with another closure. So the cache must not retain them.
 */
export function weakSettings(settings: CacheSettings): WeakSettings {
  const { load, l2, logger } = settings;
  const original = new WeakRef(settings);
  return {
    ...settings,
    original,
    load: load && loaderOf(original),
    l2: l2 && storeOf(original),
    logger: logger === undefined || emitsWarnings(logger) ? logger : loggerOf(original),
  };
}

function loaderOf(original: WeakRef<CacheSettings>): CacheLoader<unknown> {
  return (key, context) => original.deref()!.load!.call(undefined, key, context);
}

function storeOf(original: WeakRef<CacheSettings>): CacheStore {
  return {
    get: (key) => original.deref()!.l2!.get(key),
    set: (key, value, ttlMs) => original.deref()!.l2!.set(key, value, ttlMs),
    delete: (key) => original.deref()!.l2!.delete(key),
  };
}

function loggerOf(original: WeakRef<CacheSettings>): Logger {
  const at =
    (level: keyof Logger) =>
    (fields: object, message?: string): void =>
      original.deref()?.logger![level](fields, message);
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}
