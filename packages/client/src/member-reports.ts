import { onceAborted } from '@coterie/kv';
import type { MemberEngine, MemberReport } from '@coterie/session';
import type { MemberLink } from './ports.js';

/** Reads a member's current status. If the member hangs, the connection's keep-alive ends the wait. */
export async function readReport(link: MemberLink, signal: AbortSignal): Promise<MemberReport> {
  signal.throwIfAborted();
  const stream = link.engine.news(null);
  const unlisten = onceAborted(signal, () => stream.close());
  try {
    const report = (await stream.next())?.at(-1);
    if (report === undefined) throw new Error('it has stopped');
    return report;
  } finally {
    unlisten();
    stream.close();
  }
}

/** The revision that a member has applied. Release 0.2.0 reports it only in its status, which may lag slightly. */
export async function currentRevision(engine: MemberEngine): Promise<number> {
  const stream = engine.news(null);
  const history = (await stream.next().finally(() => stream.close()))?.at(-1)?.history;
  return history?.revision ?? Number((await engine.status(null, {}))['revision'] ?? 0);
}

/** Whether the member has stopped serving for good. */
export function hasStopped({ state }: MemberReport): boolean {
  return ['closed', 'failed', 'removed'].includes(state);
}
