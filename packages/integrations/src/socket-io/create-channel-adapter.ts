import { invalid } from '@coterie/errors';
import { checkMethods, type AnyKv } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import type { Adapter } from 'socket.io-adapter';
import { adapterView } from '../adapters/text-store.js';
import type { Namespace } from './base-adapter.js';
import { CoterieChannelAdapter } from './channel-adapter.js';
import { checkNamespace, recoveryOf } from './internals.js';
import { reporter } from './report.js';

/**
 * Creates a Socket.IO adapter on channels, which store nothing and need no quorum. As with the Redis adapter, a
 * broadcast arrives at most once, and there is no connection state recovery. See `docs/integrations/socket-io.md`.
 *
 * Its channels begin with `~socket.io/`. To separate applications, give each a `kv.namespace()`. It never closes the
 * `Kv`, and reports background errors to its logger.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 * @experimental
 */
export function createChannelAdapter(kv: AnyKv): (namespace: unknown) => Adapter;
export function createChannelAdapter(kv: AnyKv, options?: unknown): (namespace: unknown) => Adapter {
  const view = adapterView(kv, {}, {}, '~socket.io/');
  checkMethods('kv', view, ['publish', 'subscribe', 'subscribers']);
  // An ignored `prefix` of `createAdapter` would connect applications that were separate.
  if (options !== undefined)
    throw invalid('options', 'are not accepted: pass kv.namespace(prefix), and set the logger where you open kv');
  const report = reporter(kv);
  // Socket.IO calls it with `new`, which an arrow function refuses.
  return function adapterOf(given: unknown): Adapter {
    const namespace = given as Namespace;
    checkNamespace(namespace);
    if (namespace.name === '/' && recoveryOf(namespace.server))
      report('connectionStateRecovery has no effect', 'it needs createAdapter instead of createChannelAdapter');
    return inRootContext(() => new CoterieChannelAdapter(namespace, view, report));
  };
}
