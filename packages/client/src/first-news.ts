import { onceAborted } from '@coterie/kv';
import type { MemberNews } from '@coterie/session';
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

/** Whether the member has stopped serving for good. */
export function hasStopped({ state }: MemberNews): boolean {
  return ['closed', 'failed', 'removed'].includes(state);
}
