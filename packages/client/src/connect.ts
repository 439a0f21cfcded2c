import { describeThrown } from '@coterie/errors';
import {
  callControl,
  connectEngine,
  emitsWarnings,
  KvHandle,
  loggerFor,
  pacingRetries,
  placeOf,
  systemScheduler,
  type CallOptions,
  type Closable,
  type Kv,
  type KvLimits,
} from '@coterie/kv';
import {
  memberCalls,
  memberPortLimits,
  memberSurface,
  transferRequest,
  type KnownMember,
  type MemberEngine,
  type Members,
} from '@coterie/session';
import { clearInterval, setInterval, SystemClock, systemRandom, timerMsMax } from '@coterie/system';
import { lastingFault, MemberDialler } from '@coterie/transport-ws/parts';
import { FollowPolicy } from './follow-policy.js';
import type { PoolOptions } from './member-pool.js';
import { checkClientOptions, type ClientOptions } from './options.js';
import type { ClientPorts, MemberLink } from './ports.js';
import { remoteBackup, type RemoteBackupOptions } from './remote-backup.js';
import { RemoteEngine } from './remote-engine.js';
import { checkMs, troubleCheck } from './trouble.js';

/** The status of the responding member, as returned by its `peer.status()`. */
export type MemberStatus = Readonly<Record<string, unknown>> & { readonly name: string; readonly state: string };

/**
 * A remote client: a `Kv` without a local replica. An open client keeps the process alive (see `unref`).
 *
 * To manage the cluster, a named client needs `manage: true` in its account, and otherwise gets `ERR_PERMISSION`.
 */
export interface Client extends Kv, Closable {
  /** Returns the status of the connected member, including its view of the cluster. */
  status(opts?: CallOptions): Promise<MemberStatus>;
  /** Makes the open client keep the process alive (the default). */
  ref(): this;
  /** Lets the process exit while the client is open, once no call is pending. */
  unref(): this;
  /** Lists and changes the members, like a peer's `members`. Every client may list them. */
  readonly members: Members;
  /**
   * Transfers leadership to the voter named by `to`, by default the most up-to-date one. Resolves once another member
   * leads.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name; ERR_NO_LEADER, ERR_TIMEOUT, ERR_PERMISSION
   */
  transferLeadership(opts?: CallOptions & { to?: string | undefined }): Promise<void>;
}

class ClientHandle extends KvHandle implements Client {
  readonly members: Members;
  readonly #engine: RemoteEngine;

  constructor(engine: RemoteEngine, parts: ConstructorParameters<typeof KvHandle>[1]) {
    super(engine, parts);
    this.#engine = engine;
    const { management } = engine;
    this.members = memberCalls({
      members: (request, control) =>
        pacingRetries(this, () => this.hold.duringRead(management.members(request, control))),
      changeMembers: (change, control) =>
        pacingRetries(this, () => this.hold.during(management.changeMembers(change, control))),
    });
  }

  transferLeadership(opts?: CallOptions & { to?: string | undefined }): Promise<void> {
    return pacingRetries(this, async () => {
      const [request, control] = [transferRequest(opts), callControl(opts, 'transferLeadership')];
      await this.hold.during(this.#engine.management.transferLeadership(request, control));
    });
  }

  status(opts?: CallOptions): Promise<MemberStatus> {
    return pacingRetries(this, () => {
      const control = callControl(opts);
      return this.hold.duringRead(this.#engine.status(control) as Promise<MemberStatus>);
    });
  }
}

/**
 * Connects to a cluster as a remote client, without becoming a member.
 *
 * Resolves once a member has accepted the client, or at once with `lazy`. The client then fails over automatically,
 * prefers the leader and follows membership changes. Calls wait during a failover, and writes are applied exactly once.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also if `cluster.id` differs from the members'; ERR_UNAUTHENTICATED;
 *   ERR_NO_LEADER, with the cause for each member, if none responds within `requestTimeoutMs`
 */
export async function connect(options: ClientOptions): Promise<Client> {
  const times = checkClientOptions(options);
  const { urls, cluster, name, tls, streams } = options;
  const logger = loggerFor(options.logger);
  const insecure = cluster.insecure === true;
  const secrets = cluster.secret === undefined ? [] : [cluster.secret];
  const access = { clusterId: cluster.id, name, tls, insecure, secrets };
  const dialler = new MemberDialler({ ...times, ...access, urls, streams, logger });
  urls.forEach((url, at) => dialler.check(url, `urls[${at}]`));
  return openClient({
    ...times,
    dialler,
    logger,
    urls: [...new Set(urls)],
    member: name,
    lazy: options.lazy,
    patient: options.requestTimeoutMs === undefined,
    policy: new FollowPolicy(urls, insecure, streams),
    lasting: (error, url) => lastingFault(error, url, cluster.id),
  });
}

/** Opens a client's connections. Without `ref` and `unref`, they never keep the process alive. */
export interface Dialler extends Partial<Pick<MemberDialler, 'ref' | 'unref'>> {
  /** @param members those that the client has last heard of */
  dial(url: string, signal: AbortSignal, members: readonly KnownMember[]): ReturnType<MemberDialler['dial']>;
  close(): Promise<void>;
}

/** What a client is assembled from. */
interface ClientParts extends PoolOptions, Pick<ClientPorts, 'logger' | 'lasting' | 'home'> {
  readonly dialler: Dialler;
  /** Undefined if no advertised address may be dialled. */
  readonly policy: FollowPolicy | undefined;
  readonly patient: boolean;
  readonly lazy?: boolean | undefined;
  readonly member?: string | undefined;
  readonly limits?: Partial<KvLimits> | undefined;
  /** How long a close waits for its handlers, leases and session. Default 5,000. */
  readonly closeTimeoutMs?: number | undefined;
}

/** Resolves once a member has accepted the client. */
export async function openClient(parts: ClientParts): Promise<Client> {
  const { dialler, logger, urls, member, limits = {}, closeTimeoutMs = 5_000 } = parts;
  const clock = new SystemClock();
  const ports = portsOf(parts, clock, () => engine.pool.report?.members ?? []);
  const engine: RemoteEngine = new RemoteEngine(ports, parts);
  const holder = setInterval(() => undefined, timerMsMax);
  let checker: NodeJS.Timeout | undefined = undefined;
  const end = async (): Promise<void> => {
    clearInterval(checker);
    await engine.close(closeTimeoutMs / 2);
    await dialler.close();
    clearInterval(holder);
  };
  try {
    const linked = engine.pool.link('the first connection', {});
    if (parts.lazy === true) linked.catch(() => undefined);
    else await linked;
  } catch (error) {
    await end();
    throw error;
  }
  if (emitsWarnings(logger)) checker = setInterval(troubleCheck(engine.pool, logger, parts.home), checkMs).unref();
  const client = new ClientHandle(engine, {
    limits,
    member,
    sharedName: true,
    closeTimeoutMs,
    trackLeases: (leases) => engine.trackLeases(leases),
    logger,
    onHandlerError: (error) =>
      logger.error({ warning: 'HANDLER', error: describeThrown(error) }, 'an onClose handler failed'),
    keepAlive: (on) => {
      for (const each of [holder, clock, dialler]) {
        if (on) each.ref?.();
        else each.unref?.();
      }
    },
    closeEngine: end,
  });
  backupSources.set(client, async function* (backup) {
    const { url } = await engine.pool.link('a backup', { signal: backup.signal });
    yield* remoteBackup(ports, [url, ...urls], backup);
  });
  engines.set(placeOf(client).store, engine);
  return client;
}

const engines = new WeakMap<object, RemoteEngine>();

/** The metrics of the member that a client, a shared peer or a view of them is connected to. Otherwise undefined. */
export async function memberMetrics(kv: Kv): Promise<object | undefined> {
  return engines.get(placeOf(kv).store)?.management.metrics({});
}

const backupSources = new WeakMap<Client, (options: RemoteBackupOptions) => AsyncIterable<Uint8Array>>();

/**
 * The bytes of a backup, for the command line. It is not a method of {@link Client}, because the caller must verify
 * them with code that a client does not load.
 *
 * @param client returned by {@link connect}
 */
export function streamBackup(client: Client, options: RemoteBackupOptions): AsyncIterable<Uint8Array> {
  return backupSources.get(client)!(options);
}

function portsOf(parts: ClientParts, clock: SystemClock, members: () => readonly KnownMember[]): ClientPorts {
  const { dialler, policy, logger, home } = parts;
  return {
    clock,
    scheduler: systemScheduler,
    random: () => systemRandom.nextInt(2 ** 30) / 2 ** 30,
    logger,
    home,
    dial: async (url, signal) => {
      const { port, member, local } = await dialler.dial(url, signal, members());
      if (local) policy?.connectedLocally();
      const connection = connectEngine<MemberEngine>(port, { surface: memberSurface, limits: memberPortLimits });
      return {
        url,
        member,
        engine: connection.engine,
        closed: connection.closed,
        get bytesRead() {
          return port.bytesRead;
        },
        get backlogBytes() {
          return port.backlogBytes;
        },
        get hosted() {
          return port.offered as MemberLink['hosted'];
        },
        get hostedChannels() {
          return (port.twinOffer as { readonly channels?: MemberLink['hostedChannels'] } | undefined)?.channels;
        },
        asMessage: (bytes, receive) => port.asMessage!(bytes, receive),
        close: () => connection.close(),
      };
    },
    mayFollow: (url) => policy?.allows(url) === true,
    lasting: (error, url) => parts.lasting(error, url),
  };
}
