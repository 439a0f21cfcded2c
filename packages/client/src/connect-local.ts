import { CoterieError, hasCode } from '@coterie/errors';
import { loggerFor, type KvLimits, type Logger } from '@coterie/kv';
import { monotonicNow, parseUrl, pause, timerMsMax } from '@coterie/system';
import { lastingFault, MemberDialler, type MemberDiallerOptions } from '@coterie/transport-ws/parts';
import { LocalDialler, readEndpoint, type ExpectedPeer } from '@coterie/transport-ws/local';
import { openClient, type Client, type Dialler } from './connect.js';
import { FollowPolicy } from './follow-policy.js';

/** Options of {@link connectLocal}. */
export interface LocalClientOptions {
  readonly dataDir: string;
  /** The name of `dataDir` in errors. */
  readonly argument?: string;
  readonly requestTimeoutMs?: number | undefined;
  readonly keepAliveMs?: number | undefined;
  readonly closeTimeoutMs?: number | undefined;
  readonly limits?: Partial<KvLimits>;
  /** Without a logger, problems that need an operator become process warnings. `false` turns those off. */
  readonly logger?: Logger | false | undefined;
  readonly expected?: ExpectedPeer;
  /** The name that recipes report as a holder's. */
  readonly member?: string;
  /** How to reach the other members. Without it, the client uses only the local one. */
  readonly others?: OtherMembers | undefined;
  /** Why no process hosts the peer, if that is known. */
  readonly whyUnhosted?: () => string | undefined;
}

interface OtherMembers extends Pick<MemberDiallerOptions, 'clusterId' | 'secrets' | 'tls' | 'insecure'> {
  readonly streams?: MemberDiallerOptions['streams'];
  /** Whether `ws:` addresses may be dialled. */
  readonly plain: boolean;
  /** A name that the certificates of all members may have. */
  readonly serviceName: string | undefined;
}

const home = 'the shared peer of this host';
const dialTimeoutMs = 2_000;
const redialMs = 15;

/**
 * Connects to the shared peer of a data directory as a client. The client prefers that member to the leader.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if the directory has no usable socket file; as `connect`
 */
export async function connectLocal(options: LocalClientOptions): Promise<Client> {
  const { dataDir, expected, others, keepAliveMs = 1_000, requestTimeoutMs } = options;
  try {
    readEndpoint(dataDir);
  } catch (error) {
    const { argument = 'dataDir' } = options;
    const message = `${argument} has no shared peer that this user can attach to: ${(error as Error).message}`;
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument, reason: 'no-shared-peer' });
  }
  const logger = loggerFor(options.logger);
  const urls: string[] = [];
  const remote = others && new MemberDialler({ ...others, urls, dialTimeoutMs, keepAliveMs, logger });
  remote?.unref();
  // A busy host may never have time for a new handshake, so a silent one is left only for a member that answers.
  const local = new LocalDialler({ dataDir, expected, keepAliveMs: timerMsMax });
  const dialler: Dialler = {
    dial: async (url, signal, members) => {
      if (url === home) return awaitHost(local, signal, options);
      // As between peers, a certificate may be for a member's name instead of its host.
      const names = [...members.map(({ name }) => name), others?.serviceName ?? []].flat();
      urls.splice(0, Infinity, ...names.map((name) => `wss://${name}`).filter((each) => parseUrl(each)));
      return remote!.dial(url, signal);
    },
    close: async () => {
      local.close();
      await remote?.close();
    },
  };
  return openClient({
    ...options,
    dialler,
    logger,
    home,
    urls: [home],
    keepAliveMs,
    patient: requestTimeoutMs === undefined,
    requestTimeoutMs: requestTimeoutMs ?? 10_000,
    idleTimeoutMs: timerMsMax,
    policy: others && new FollowPolicy(others.plain ? ['ws://localhost'] : [], others.insecure, others.streams),
    lasting: (error, url) => {
      if (url !== home) return lastingFault(error, url, others!.clusterId);
      return hasCode(error, 'ERR_DATA_DIR_MISMATCH') || hasCode(error, 'ERR_CORRUPT') ? error : undefined;
    },
  });
}

/** One dial spans a takeover, which the backoff between dials would prolong. Other members are dialled meanwhile. */
async function awaitHost(
  local: LocalDialler,
  signal: AbortSignal,
  { whyUnhosted }: LocalClientOptions,
): ReturnType<LocalDialler['dial']> {
  for (const untilMs = monotonicNow() + dialTimeoutMs; ;) {
    try {
      return await local.dial(signal);
    } catch (cause) {
      if (signal.aborted || cause instanceof CoterieError) throw cause;
      if (monotonicNow() >= untilMs) throw new Error(whyUnhosted?.() ?? (cause as Error).message, { cause });
    }
    await pause(redialMs, { ref: false });
  }
}
