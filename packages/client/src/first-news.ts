import { onceAborted } from '@coterie/kv';
import type { MemberEngine, MemberNews } from '@coterie/session';
import type { MemberLink } from './ports.js';

/** Reads a member's current status. If the member hangs, the connection's keep-alive ends the wait. */
export async function firstNews(link: MemberLink, signal: AbortSignal): Promise<MemberNews> {
  signal.throwIfAborted();
  const stream = link.engine.news(null);
  const unlisten = onceAborted(signal, () => stream.close());
  try {
    const news = (await stream.next())?.at(-1);
    if (news === undefined) throw new Error('it has stopped');
    return news;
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
export function hasStopped({ state }: MemberNews): boolean {
  return ['closed', 'failed', 'removed'].includes(state);
}
