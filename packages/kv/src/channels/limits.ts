const MiB = 2 ** 20;

/** The limits of channels. `docs/reference/limits.md` explains each. */
export const channelLimits = {
  /** The value of one message. */
  messageBytes: 16 * MiB,
  /** The calls of one handle that its member has not accepted yet. */
  unsentMessageBytes: 64 * MiB,
  /** Publishers wait while this much is queued for a member that responds. */
  linkQueueBytes: 1 * MiB,
  /** Beyond this, the messages that are queued for a silent member or a slow process are dropped. */
  channelQueueBytes: 32 * MiB,
  /** The subscriptions of one handle. */
  subscriptions: 65_536,
} as const;
