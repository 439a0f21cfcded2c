import type { Client } from '@coterie/client';
import { hasCode } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import type { HostedMember } from '@coterie/peer/parts';
import type { Hosting } from './hosting.js';
import type { SharedPeer } from './shared-peer.js';

/** What a handle is a view of. */
export interface HandleParts {
  readonly name: string;
  readonly client: Client;
  readonly member: HostedMember;
  readonly hosting: Pick<Hosting, 'peer' | 'fault'>;
  release(): Promise<void>;
}

/** How long a status or a probe waits for this host's member. */
const ownStatusMs = 250;

/** A view, and not a client of its own: a handle that is never closed then costs nothing. */
export function handleOf(parts: HandleParts): SharedPeer {
  const { name, client, member, hosting } = parts;
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => (closing ??= parts.release());
  const ownStatus = () => member.status({ timeoutMs: ownStatusMs });
  const own: Omit<SharedPeer, keyof Kv> = {
    name,
    get peer() {
      return hosting.peer;
    },
    members: client.members,
    quotas: member.quotas,
    ready: (opts) => member.ready(opts),
    backup: (to, opts) => member.backup(to, opts),
    diagnostics: (opts) => member.diagnostics(opts),
    metrics: (opts) => member.metrics(opts),
    statusChanges: (opts) => member.statusChanges(opts),
    status: async (opts) => {
      const status = await client.status(opts);
      // The client returns to this host's member only a moment after that is ready.
      const local = status.name === name ? undefined : await ownStatus().catch(() => undefined);
      return (local?.state === 'ready' ? local : status) as Awaited<ReturnType<SharedPeer['status']>>;
    },
    transferLeadership: (opts) => client.transferLeadership(opts),
    leave: (opts) => client.members.remove(name, opts).then(close),
    ref: () => {
      client.ref();
      return handle;
    },
    unref: () => {
      client.unref();
      return handle;
    },
    close,
    [Symbol.asyncDispose]: close,
  };
  // For `createHttpHandler`. A takeover or a busy host must not fail the liveness probes of all workers.
  const probedStatus = (): Promise<object> =>
    ownStatus().catch((error: unknown) => ({
      state: hasCode(error, 'ERR_CLOSED') ? 'closed' : hosting.fault === undefined ? 'starting' : 'failed',
    }));
  const view = Object.defineProperty(client.withEncoding({}), Symbol.for('coterie.probed-status'), {
    value: probedStatus,
  });
  const handle = Object.defineProperties<object>(view, Object.getOwnPropertyDescriptors(own)) as SharedPeer;
  return handle;
}
