import type { Client } from '@coterie/client';
import { hasCode } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import { createLocks, type Lock, type Mutex } from '@coterie/recipes';
import { pause } from '@coterie/system';
import type { Call } from './command.js';
import { fail, report } from './errors.js';
import { runProgram } from './program.js';
import { duration, requestTimeoutMs } from './quantities.js';
import { explainTimeout } from './quorum.js';
import { onInterruption, terminatingSignals } from './system-process.js';
import { Watchdog } from './watchdog.js';

/** Holds a lock while a command runs, or until interrupted. */
export async function lock({ operands: [name = ''], program, options, out, connect }: Call): Promise<number> {
  const ttlMs = options.ttl === undefined ? undefined : duration('--ttl', options.ttl);
  const waitMs = options.wait === undefined ? undefined : duration('--wait', options.wait);
  const { client } = await connect();
  const mutex = createLocks(client, { ttlMs }).mutex(name);
  using interruption = onInterruption(terminatingSignals);
  const { signal } = interruption;
  let held: Lock | undefined;
  try {
    // Recipes have no default timeout, so without a quorum `tryAcquire` would wait forever.
    held = await (waitMs === 0
      ? mutex.tryAcquire({ signal, timeoutMs: requestTimeoutMs(options) })
      : acquire(client, mutex, waitMs, signal));
  } catch (error) {
    if (signal.aborted) return interruption.exitCode;
    throw error;
  }
  if (held === undefined) return fail(`the lock '${name}' is held by another process`);
  try {
    using watchdog = program.length > 0 ? await Watchdog.start() : undefined;
    if (signal.aborted) return interruption.exitCode;
    held.assertHeld();
    if (program.length > 0) {
      const running = runProgram(program, held, watchdog);
      // From now on, signals are forwarded to the command.
      interruption[Symbol.dispose]();
      return await running;
    }
    await out.line([held.token], { token: held.token });
    await pause(Infinity, { signal: AbortSignal.any([signal, held.signal]) });
    held.assertHeld();
    return interruption.exitCode;
  } finally {
    // A failed release does not change the result: the lock expires after its TTL.
    await held.release().catch((error: unknown) => void report(error, 'lock'));
  }
}

/** @returns undefined if the lock is still held elsewhere after `waitMs` */
async function acquire(
  client: Client,
  mutex: Mutex<Kv>,
  waitMs: number | undefined,
  signal: AbortSignal,
): Promise<Lock | undefined> {
  try {
    return await mutex.acquire({ signal, timeoutMs: waitMs });
  } catch (error) {
    if (waitMs === undefined) throw error;
    // Exit code 1 tells a script that the job runs elsewhere, which is not true of a cluster without a quorum.
    const explained = await explainTimeout(client, error);
    if (hasCode(explained, 'ERR_TIMEOUT')) return undefined;
    throw explained;
  }
}
