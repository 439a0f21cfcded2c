import { connect, type ClientOptions } from '@coterie/client';
import { CoterieError, invalid } from '@coterie/errors';
import { checkMethods, checkOptionNames, isPlainObject, kindOf } from '@coterie/kv';
import type { AnyKv, Kv, Logger } from '@coterie/kv';
import { openSharedPeer, type SharedPeerOptions } from '@coterie/shared-peer';

/** Where a framework integration gets its `Kv`. Set exactly one option. */
export interface KvSource {
  /** Opens a shared peer with these options, and closes it with the application. */
  sharedPeer?: SharedPeerOptions | undefined;
  /** Connects a remote client with these options, and closes it with the application. */
  client?: ClientOptions | undefined;
  /** Uses a peer, client, store or view that is already open, and never closes it. */
  kv?: AnyKv | undefined;
}

/** An application's `Kv`. */
export interface OpenedKv {
  readonly kv: Kv;
  /** Closes the `Kv` if it was opened here. */
  readonly close: () => Promise<void>;
}

/** How long a health check waits for a quorum, in ms. Kubernetes waits 1 s for a probe by default. */
const confirmMs = 800;

/**
 * @param logger the framework's, for a source that has none
 * @param others the names of the integration's own options
 * @throws CoterieError ERR_INVALID_ARGUMENT; the errors of `openSharedPeer` and `connect`
 */
export async function openKv(
  source: KvSource,
  logger: Logger | undefined,
  others: Record<string, true>,
): Promise<OpenedKv> {
  if (typeof source !== 'object' || source === null)
    throw invalid('options', `must be an object, not ${kindOf(source)}`);
  const { sharedPeer, client, kv } = source;
  if ([sharedPeer, client, kv].filter((each) => each !== undefined).length !== 1)
    throw invalid('options', 'must have exactly one of sharedPeer, client and kv');
  checkOptionNames('', source, { sharedPeer: true, client: true, kv: true, ...others });
  if (kv !== undefined) {
    checkMethods('kv', kv, ['get', 'put', 'withEncoding']);
    return { kv: kv as Kv, close: () => Promise.resolve() };
  }
  const options = (sharedPeer ?? client) as { logger?: Logger };
  if (!isPlainObject(sharedPeer ?? client))
    throw invalid(client === undefined ? 'sharedPeer' : 'client', 'must be options. Pass an open handle as kv');
  const own = { logger: options.logger ?? logger };
  const opened = await (sharedPeer ? openSharedPeer({ ...sharedPeer, ...own }) : connect({ ...client!, ...own }));
  return { kv: opened, close: () => opened.close() };
}

/** @returns the error code if a quorum does not confirm a read. Messages have addresses, which a probe must not see. */
export async function whyUnavailable(kv: Kv): Promise<string | undefined> {
  try {
    await kv.withEncoding({ key: 'utf8', value: 'bytes' }).get('~health', { timeoutMs: confirmMs });
    return undefined;
  } catch (error) {
    const code = error instanceof CoterieError ? error.code : 'internal error';
    // A client with roles may lack this key, but any client may ask a member whether it has a leader.
    const { status } = kv as { status?: (opts: object) => Promise<{ state: string }> };
    if (code !== 'ERR_PERMISSION' || status === undefined) return code;
    const member = await status.call(kv, { timeoutMs: confirmMs }).catch(() => undefined);
    return member?.state === 'ready' ? undefined : 'ERR_NO_LEADER';
  }
}
