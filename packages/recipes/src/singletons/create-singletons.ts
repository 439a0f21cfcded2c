import type { AnyKv } from '@coterie/kv';
import { electionAt } from '../elections/election.js';
import { loggerOf } from '../kernel/background.js';
import { keyOf } from '../kernel/names.js';
import { alone } from '../kernel/rules.js';
import { sessionsOf, type SessionOptions } from '../kernel/sessions.js';
import { checkMethods } from './methods.js';
import type { CallRecord } from './service.js';
import { StoredSingleton, type MethodsOf, type Singleton } from './singleton.js';

/** Creates singleton services by name. Invalid arguments throw `ERR_INVALID_ARGUMENT`. */
export interface Singletons<T extends AnyKv> {
  /**
   * Becomes a candidate to run a service. `make` creates the methods at the start of each leadership, so it can load
   * state. If it throws, the error is logged and this process campaigns again after a pause.
   */
  singleton<M extends object>(name: string, make: MethodsOf<T, M>): Singleton<M>;
  /**
   * Becomes a candidate to run a service, which runs in one candidate process at a time. Each method receives the
   * arguments and a {@link ServedCall}.
   */
  singleton<M extends object>(name: string, methods: M): Singleton<M>;
  /** Returns a handle that only calls the service, without becoming a candidate. */
  singleton<M extends object = Record<string, (args: unknown) => unknown>>(name: string): Singleton<M>;
}

/**
 * Creates singleton services on a store. Each runs in one process at a time, and any process can call it.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 * @example
 * ```ts
 * import { createSingletons, type ServedCall, type Kv } from 'coterie';
 *
 * export async function nextTable(kv: Kv, guests: number): Promise<number> {
 *   await using tables = createSingletons(kv).singleton('tables', {
 *     async seat({ guests }: { guests: number }, call: ServedCall<Kv>) {
 *       const { value } = await call.kv.add('seated', guests);
 *       return value;
 *     },
 *   });
 *   return tables.call('seat', { guests }, { timeoutMs: 5_000 });
 * }
 * ```
 */
export function createSingletons<T extends AnyKv>(kv: T, opts?: SessionOptions): Singletons<T> {
  const sessions = sessionsOf(kv, opts);
  const logger = loggerOf(kv, opts?.logger);
  return {
    singleton<M extends object>(name: string, methods?: M | MethodsOf<T, M>): Singleton<M> {
      const base = keyOf('singleton', name);
      if (methods !== undefined && typeof methods !== 'function') checkMethods(methods);
      const what = `service '${name}'`;
      const calls = kv.withEncoding<CallRecord>({ value: 'json' }).withEncoding({ key: 'utf8' });
      const service = { kv: calls, sessions, logger, id: name, name: what, prefix: `${base}/calls/` };
      const queue = { name: what, prefix: `${base}/lead/`, rule: alone };
      const election = electionAt<T, unknown>({ kv, sessions, queue, logger, isService: true });
      const make = typeof methods === 'function' ? methods : methods && (() => methods);
      return new StoredSingleton<T, M>(service, election, make);
    },
  };
}
