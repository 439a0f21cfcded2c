import { invalid } from '@coterie/errors';
import { checkMethods, type AnyKv, type Logger } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import type { Adapter } from 'socket.io-adapter';
import { adapterView } from '../adapters/text-store.js';
import { CoterieAdapter } from './adapter.js';
import { Backlog } from './backlog.js';
import type { Namespace } from './base-adapter.js';
import { Channel } from './channel.js';
import { checkNamespace, recoveryOf } from './internals.js';
import { reporter } from './report.js';

/** Options of {@link createAdapter}. */
export interface CoterieAdapterOptions {
  /** The prefix of all keys. Servers with the same prefix form one application. Default `'socket.io/'`. */
  prefix?: string | undefined;
  /** How long a crashed server stays in the list of servers, in ms. From 1,000 to 600,000. Default 5,000. */
  ttlMs?: number | undefined;
  /** Receives failed broadcasts and other background errors. Default: the `Kv`'s logger, or process warnings. */
  logger?: Pick<Logger, 'error'> | undefined;
}

/** What `io.adapter()` takes. */
export interface CoterieAdapterFactory {
  (namespace: unknown): Adapter;
  /**
   * Resolves when the pending broadcasts are committed, and this server receives those of the others. Call it directly
   * after `emit`: it does not report a broadcast that has already failed.
   *
   * @throws CoterieError the errors of any write
   */
  flush(): Promise<void>;
}

/** Broadcasts outlive sessions by this. By default, two pings and a timeout (70 s) can precede a disconnection. */
const noticeMs = 90_000;

/**
 * Creates a Socket.IO adapter that connects all servers on a store. See `docs/integrations/socket-io.md`. It never
 * closes the `Kv`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function createAdapter(kv: AnyKv, options: CoterieAdapterOptions = {}): CoterieAdapterFactory {
  const view = adapterView(kv, options, { prefix: true, ttlMs: true, logger: true }, 'socket.io/');
  const { ttlMs = 5_000, logger } = options;
  if (!Number.isInteger(ttlMs) || ttlMs < 1_000 || ttlMs > 600_000)
    throw invalid('ttlMs', 'must be an integer from 1,000 to 600,000');
  checkMethods('logger', logger, ['error']);
  const report = reporter(kv, logger as Logger | undefined);
  const channels = new WeakMap<object, Channel>();
  const open = new Set<Channel>();
  // Socket.IO calls it with `new`, which an arrow function refuses.
  function adapterOf(given: unknown): Adapter {
    checkNamespace(given as Namespace);
    const { server, name } = given as Namespace;
    for (const each of open) if (each.closing !== undefined) open.delete(each);
    let channel = channels.get(server);
    // A client can open a dynamic namespace while its server closes. Only `io.adapter()` renews the main one.
    if (channel === undefined || (channel.closing !== undefined && name === '/')) {
      const recovery = recoveryOf(server);
      const backlog = recovery ? new Backlog(recovery.maxDisconnectionDuration + noticeMs) : undefined;
      channel = inRootContext(() => new Channel({ kv: view, ttlMs, report, backlog }));
      channels.set(server, channel);
      open.add(channel);
    }
    return new CoterieAdapter(given as Namespace, channel);
  }
  const flush = async (): Promise<void> => {
    await Promise.all([...open].map((channel) => channel.flush()));
  };
  return Object.assign(adapterOf, { flush });
}
