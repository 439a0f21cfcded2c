import type { Deadlines } from '@coterie/session';
import type { ChannelLinks } from '../network/channels/channel-links.js';

const pollMs = 5;
/** The wait ends when no queue has moved for this many polls. Only stopped members and processes are left then. */
const stalledPolls = 100;

/** Waits until the messages that are queued now have arrived, for at most `limitMs`. Never rejects. */
export async function flushChannels(links: ChannelLinks, deadlines: Deadlines, limitMs: number): Promise<void> {
  const targets = links.backlogs.map((backlog) => ({ backlog, end: backlog.deliveredBytes + backlog.pendingBytes }));
  let delivered = -1;
  let stalled = 0;
  const isDone = (): boolean => {
    const before = delivered;
    delivered = targets.reduce((sum, { backlog }) => sum + backlog.deliveredBytes, 0);
    stalled = delivered === before ? stalled + 1 : 0;
    const haveArrived = targets.every(
      ({ backlog, end }) => backlog.pendingBytes === 0 || backlog.deliveredBytes >= end,
    );
    return haveArrived || stalled >= stalledPolls;
  };
  if (!isDone()) await deadlines.until('the last messages', {}, limitMs, pollMs, isDone).catch(() => undefined);
}
