import type { Lease } from '@coterie/kv';
import { pause } from '@coterie/system';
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

/** Renews explicitly, because a closing client revokes the leases that it keeps alive automatically. */
export const keepAlive: Command = async (call) => {
  const { options, out } = call;
  const lease = await attach(call);
  using interruption = onInterruption();
  const { signal } = interruption;
  const { id, ttlMs } = lease;
  const stopped = AbortSignal.any([signal, lease.signal, out.closed]);
  while (!signal.aborted) {
    await lease.renew();
    await out.line([`renewed ${id} for ${ttlMs}ms`], { id, ttlMs });
    if (options.once === true || out.closed.aborted) return exitCodes.success;
    await pause(ttlMs / 3, { signal: stopped });
  }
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
