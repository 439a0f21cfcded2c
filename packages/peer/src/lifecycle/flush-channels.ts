import type { Backlog } from '@coterie/kv/parts';
import type { Clock } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { ChannelLinks } from '../network/channels/channel-links.js';
import { closedError } from '../replica/peer-errors.js';

const pollMs = 5;
/** A wait ends when no queue has moved for this many polls. Only stopped members or processes are left then. */
const stalledPolls = 100;

/** Messages may use a close's time up to this share. Before that, the handle may have spent half of it on them. */
const flushShare = 0.45;
/** The steps of a close that follow the flush take at most this share of their limit together. */
const laterShare = 3 / 4;

/** The time that a close has. */
export interface CloseTime {
  readonly clock: Pick<Clock, 'now'>;
  readonly startMs: number;
  readonly limitMs: number;
}

/**
 * Lets the connected processes take their messages and leave, and then waits until the other members have theirs. Never
 * rejects.
 *
 * @returns the limit for the later steps of the close
 */
export async function flushChannels(links: ChannelLinks, deadlines: Deadlines, time: CloseTime): Promise<number> {
  const { hub } = links;
  const spentMs = (): number => time.clock.now() - time.startMs;
  const limitMs = Math.max(1, time.limitMs * flushShare - spentMs());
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
  const leftMs = Math.max(time.limitMs - spentMs(), time.limitMs * (1 - flushShare));
  return Math.min(time.limitMs, leftMs / laterShare);
}
