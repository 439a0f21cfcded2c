import type { Backlog } from '@coterie/kv/parts';
import type { Deadlines } from '@coterie/session';
import type { ChannelLinks } from '../network/channels/channel-links.js';
import { closedError } from '../replica/peer-errors.js';

const pollMs = 5;
/** A wait ends when no queue has moved for this many polls. Only stopped members or processes are left then. */
const stalledPolls = 100;

/**
 * Lets the connected processes take their messages and leave, and then waits until the other members have theirs. Takes
 * at most `limitMs`, and never rejects.
 */
export async function flushChannels(links: ChannelLinks, deadlines: Deadlines, limitMs: number): Promise<void> {
  const { hub } = links;
  const whileMoving = async (backlogs: readonly Backlog[], isDone: () => boolean): Promise<void> => {
    let delivered = -1;
    let stalled = 0;
    const isOver = (): boolean => {
      const before = delivered;
      delivered = backlogs.reduce((sum, { deliveredBytes }) => sum + deliveredBytes, 0);
      stalled = delivered === before ? stalled + 1 : 0;
      return isDone() || stalled >= stalledPolls;
    };
    if (!isDone()) await deadlines.until('the last messages', {}, limitMs, pollMs, isOver);
  };
  const flush = async (): Promise<void> => {
    hub.drain(closedError());
    const feeds = [...hub.routes].flatMap(({ receiver }) => receiver.backlog ?? []);
    await whileMoving([...feeds, ...links.backlogs], () => hub.routes.size === 0);
    // Confirmations for other members may keep a queue from ever being empty.
    const targets = links.backlogs.map((backlog) => ({ backlog, end: backlog.deliveredBytes + backlog.pendingBytes }));
    await whileMoving(links.backlogs, () =>
      targets.every(({ backlog, end }) => backlog.pendingBytes === 0 || backlog.deliveredBytes >= end),
    );
  };
  await deadlines.within(flush(), limitMs);
}
