import {
  callControl,
  connectEngine,
  guardedLogger,
  KvHandle,
  systemScheduler,
  type CallOptions,
  type Closable,
  type Kv,
} from '@coterie/kv';
import { memberPortLimits, memberSurface, type MemberEngine } from '@coterie/session';
import { clearInterval, setInterval, SystemClock, systemRandom } from '@coterie/system';
import { lastingFault, MemberDialler } from '@coterie/transport-ws';
import { checkClientOptions, type ClientOptions } from './options.js';
import type { ClientPorts } from './ports.js';
import { RemoteEngine } from './remote-engine.js';

/** What a member says of itself: as `peer.status()` there. */
export type MemberStatus = Readonly<Record<string, unknown>> & { readonly name: string; readonly state: string };

/** A `Kv` over the members of a cluster. Open, it keeps the process alive (see `unref`). */
export interface Client extends Kv, Closable {
  /** What the member at the other end of the connection says of itself and of the cluster. */
  status(opts?: CallOptions): Promise<MemberStatus>;
  /** Keeps the process alive again (the default). */
  ref(): this;
  /** Lets the process end although the client is open: when no call is under way. */
  unref(): this;
}

/** A close waits so long for its handlers, leases and session. */
const closeTimeoutMs = 5_000;
const longestMs = 2 ** 31 - 1;

class ClientHandle extends KvHandle implements Client {
  readonly #engine: RemoteEngine;

  constructor(engine: RemoteEngine, parts: ConstructorParameters<typeof KvHandle>[1]) {
    super(engine, parts);
    this.#engine = engine;
  }

  // `async`, so that options which are wrong reject as in every call.
  async status(opts?: CallOptions): Promise<MemberStatus> {
    return this.hold.duringRead(this.#engine.status(callControl(opts)) as Promise<MemberStatus>);
  }
}

/**
 * Connects to a cluster without becoming a member of it.
 *
 * Resolves when a member has let this client in. From then on it finds another member by itself whenever it has to, the
 * leader where it can; calls wait for that, and each write is done once.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also for another `cluster.id` than the members have; ERR_UNAUTHENTICATED;
 *   ERR_NO_LEADER when no member answers within `requestTimeoutMs`, with what keeps each of them away
 */
export async function connect(options: ClientOptions): Promise<Client> {
  const times = checkClientOptions(options);
  const { urls, cluster, name, tls } = options;
  const logger = guardedLogger(options.logger);
  const dialler = new MemberDialler({
    ...{ clusterId: cluster.id, name, tls, logger, insecure: cluster.insecure === true },
    secrets: cluster.secret === undefined ? [] : [cluster.secret],
    ...{ dialTimeoutMs: times.dialTimeoutMs, keepAliveMs: times.keepAliveMs },
  });
  urls.forEach((url, at) => dialler.check(url, `urls[${at}]`));
  const clock = new SystemClock();
  const engine = new RemoteEngine(portsOf(dialler, clock, cluster.id, logger), { urls: [...new Set(urls)], ...times });
  const holder = setInterval(() => undefined, longestMs);
  const end = async (): Promise<void> => {
    await engine.close(closeTimeoutMs / 2);
    await dialler.close();
    clearInterval(holder);
  };
  try {
    await engine.pool.link('the first connection', {});
  } catch (error) {
    await end();
    throw error;
  }
  return new ClientHandle(engine, {
    limits: {},
    member: name,
    closeTimeoutMs,
    trackLeases: (leases) => engine.trackLeases(leases),
    onHandlerError: (error) => logger.error({ error: String(error) }, 'an onClose handler failed'),
    keepAlive: (on) => {
      for (const each of [holder, clock, dialler]) {
        if (on) each.ref();
        else each.unref();
      }
    },
    closeEngine: end,
  });
}

function portsOf(
  dialler: MemberDialler,
  clock: SystemClock,
  clusterId: string,
  logger: ClientPorts['logger'],
): ClientPorts {
  return {
    clock,
    scheduler: systemScheduler,
    random: () => systemRandom.nextInt(2 ** 30) / 2 ** 30,
    logger,
    dial: async (url, signal) => {
      const { port, member } = await dialler.dial(url, signal);
      const connection = connectEngine<MemberEngine>(port, { surface: memberSurface, limits: memberPortLimits });
      const { engine, closed } = connection;
      return {
        ...{ url, member, engine, closed },
        get bytesRead() {
          return port.bytesRead;
        },
        close: () => connection.close(),
      };
    },
    lasting: (error, url) => lastingFault(error, url, clusterId),
  };
}
