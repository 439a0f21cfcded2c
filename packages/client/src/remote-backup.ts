import { CoterieError } from '@coterie/errors';
import { onceAborted, throwIfAborted, type Consistency } from '@coterie/kv';
import type { ClientPorts, MemberLink } from './ports.js';

/** How a backup is requested. */
export interface RemoteBackupOptions {
  readonly consistency: Consistency;
  readonly signal: AbortSignal;
}

/**
 * Streams the bytes of a backup from the first of these members that can serve one.
 *
 * It has a connection of its own, because the pool's connection follows the leader, and a backup cannot continue on
 * another member.
 *
 * @throws CoterieError ERR_PERMISSION, ERR_NO_LEADER, ERR_CLOSED, ERR_ABORTED
 */
export async function* remoteBackup(
  ports: Pick<ClientPorts, 'dial'>,
  urls: readonly string[],
  { consistency, signal }: RemoteBackupOptions,
): AsyncGenerator<Uint8Array, void, undefined> {
  let firstError: CoterieError | undefined;
  for (const url of new Set(urls)) {
    let link: MemberLink | undefined;
    let started = false;
    const unlisten = onceAborted(signal, () => link?.close());
    try {
      link = await ports.dial(url, signal);
      const stream = link.engine.backup({ consistency });
      for (let pieces = await stream.next(); pieces !== undefined; pieces = await stream.next()) {
        started = true;
        yield* pieces;
      }
      throwIfAborted(signal);
      return;
    } catch (cause) {
      throwIfAborted(signal);
      const error = explained(cause, link?.member ?? url, link !== undefined);
      if (started || error.code === 'ERR_PERMISSION') throw error;
      firstError ??= error;
    } finally {
      unlisten();
      link?.close();
    }
  }
  throw firstError ?? new CoterieError('ERR_NO_LEADER', { message: 'no member is known' });
}

function explained(cause: unknown, member: string, connected: boolean): CoterieError {
  if (cause instanceof CoterieError && cause.code !== 'ERR_CLOSED') return cause;
  const message = connected
    ? `the connection to member '${member}' was lost during the backup`
    : `cannot connect to ${member} for the backup: ${cause instanceof Error ? cause.message : String(cause)}`;
  return new CoterieError('ERR_CLOSED', { message, cause, retryable: true });
}
