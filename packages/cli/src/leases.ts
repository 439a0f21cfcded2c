import { hasCode } from '@coterie/errors';
import { systemClock, type Lease } from '@coterie/kv';
import { isOutage, repeat } from '@coterie/recipes/runtime';
import { monotonicNow, pause } from '@coterie/system';
import type { Call, Command } from './command.js';
import { exitCodes } from './errors.js';
import { duration, wholeNumber } from './quantities.js';
import { onInterruption } from './system-process.js';

async function attach({ operands: [text = ''], connect }: Call): Promise<Lease> {
  const id = wholeNumber('ID', text);
  const { client } = await connect();
  return client.attachLease(id);
}

export const grant: Command = async ({ operands: [time = ''], out, connect }) => {
  const requestedMs = duration('TIME', time);
  const { client } = await connect();
  const { id, ttlMs } = await client.lease({ ttlMs: requestedMs, keepAlive: false });
  await out.line([id], { id, ttlMs });
};

/** An id can be granted again. */
const generationOf = (lease: Lease): unknown => Reflect.get(lease, 'generation');

/** Renews explicitly, because a closing client revokes the leases that it keeps alive automatically. */
export const keepAlive: Command = async (call) => {
  const { options, out } = call;
  let lease = await attach(call);
  using interruption = onInterruption();
  const { id, ttlMs } = lease;
  const done = new AbortController();
  const signal = AbortSignal.any([interruption.signal, done.signal]);
  let failedAtMs: number | undefined;
  const isFatal = (error: unknown): boolean =>
    options.once === true || !isOutage(error) || monotonicNow() - (failedAtMs ??= monotonicNow()) > ttlMs;
  await repeat({ clock: systemClock, signal, logger: undefined, what: 'a renewal', isFatal }, async () => {
    // The handle gives up earlier than the store, in which a TTL pauses without a leader.
    const renewAnew = async (error: unknown): Promise<void> => {
      if (!hasCode(error, 'ERR_LEASE_NOT_FOUND')) throw error;
      const next = await attach(call);
      if (generationOf(next) !== generationOf(lease)) throw error;
      await (lease = next).renew({ signal });
    };
    await lease.renew({ signal }).catch(renewAnew);
    failedAtMs = undefined;
    await out.line([`renewed ${id} for ${ttlMs}ms`], { id, ttlMs });
    if (options.once === true || out.closed.aborted) done.abort();
    else await pause(ttlMs / 3, { signal: AbortSignal.any([signal, lease.signal, out.closed]) });
  });
  if (done.signal.aborted) return exitCodes.success;
  return interruption.exitCode;
};

export const revoke: Command = async (call) => {
  const lease = await attach(call);
  await lease.revoke();
  await call.out.line([`revoked ${lease.id}`], { id: lease.id });
};

export const list: Command = async ({ out, connect }) => {
  const { client } = await connect();
  for (const lease of await client.leases())
    await out.line([lease.id, `${lease.ttlMs}ms`, `${Math.round(lease.remainingMs)}ms`], lease);
};

export const keys: Command = async (call) => {
  const lease = await attach(call);
  for (const key of await lease.keys()) await call.out.line([key], { key });
};
