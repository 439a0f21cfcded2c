import { timerMsMax } from '@coterie/system';
import type { CallControl, KvEngine } from '../../engine/engine.js';
import { throwIfAborted } from '../options/call-control.js';
import type { LeaseInfo } from './lease.js';
import type { Pacer } from '../runtime/pacing.js';
import { onceAborted } from '../runtime/abort-listeners.js';
import { CoterieError } from '@coterie/errors';

/** An engine that enforces the timeout itself names the cause. It is late if a busy process delays its start. */
const graceMs = 500;

/** Lists all leases of a store, whose number is limited. An open stream has no timeout, so this enforces the call's. */
export async function listLeases(
  engine: KvEngine,
  pacer: Pacer,
  { signal, timeoutMs }: CallControl,
): Promise<readonly LeaseInfo[]> {
  const stream = engine.leases(timeoutMs === undefined ? null : { timeoutMs });
  const late = new AbortController();
  const end = (): void => stream.close();
  if (timeoutMs !== undefined && timeoutMs > 0) {
    void pacer.sleep(Math.min(timeoutMs + graceMs, timerMsMax), late.signal).then(() => {
      if (late.signal.aborted) return;
      late.abort();
      end();
    });
  }
  const unlisten = signal === undefined ? undefined : onceAborted(signal, end);
  const leases: LeaseInfo[] = [];
  try {
    for (;;) {
      const page = await stream.next();
      throwIfAborted(signal);
      if (late.signal.aborted) throw new CoterieError('ERR_TIMEOUT', { message: `no answer within ${timeoutMs} ms` });
      if (page === undefined) return leases;
      leases.push(...(await pacer.map(page, ({ id, ttlMs, remainingMs }) => ({ id, ttlMs, remainingMs }))));
    }
  } finally {
    late.abort();
    unlisten?.();
    stream.close();
  }
}
