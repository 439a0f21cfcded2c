/** The messages of one publisher. */
export interface Load {
  readonly bytes: number;
  /** The messages that may be published and not yet confirmed by every subscriber. */
  readonly inFlight: number;
  readonly subscribers: 1 | 2;
  /** The subscriber publishes each message back. Otherwise it confirms four times per `inFlight` messages. */
  readonly echo: boolean;
}

/** One column of the table. */
export interface ChannelCase extends Load {
  readonly warmUp: number;
  /** The least ratio to Redis, by system. */
  readonly required: Readonly<Record<string, number>>;
}

const small = { bytes: 256, inFlight: 64, subscribers: 1, echo: false, warmUp: 20_000 } as const;
const required = (peer: number, host: number, worker: number): ChannelCase['required'] => ({
  coterie: peer,
  'coterie-host': host,
  'coterie-worker': worker,
});

/** The cases of `publish` and `subscribe`. */
export const messageCases: Readonly<Record<string, ChannelCase>> = {
  'round-trip-1': { ...small, inFlight: 1, echo: true, warmUp: 5_000, required: required(1, 0.9, 0.25) },
  'round-trip-64': { ...small, echo: true, required: required(2, 1.6, 1.1) },
  'one-way': { ...small, required: required(1.7, 1.6, 0.6) },
  'fan-out': { ...small, subscribers: 2, required: required(1.2, 1.1, 0.6) },
  large: { ...small, bytes: 2 ** 20, inFlight: 4, warmUp: 40, required: {} },
};

/** The cases of Socket.IO. The receiving client confirms each broadcast, which counts as an echo. */
export const broadcastCases: Readonly<Record<string, ChannelCase>> = {
  'broadcast-1': { ...small, inFlight: 1, echo: true, warmUp: 3_000, required: { 'channel-adapter': 0.6 } },
  'broadcast-64': { ...small, echo: true, required: { 'channel-adapter': 0.6 } },
};

/** The cases of Moleculer. A message is a call with its result. */
export const callCases: Readonly<Record<string, ChannelCase>> = {
  'call-1': { ...small, inFlight: 1, echo: true, warmUp: 5_000, required: { coterie: 0.9 } },
  'call-64': { ...small, echo: true, required: { coterie: 1.4 } },
};
