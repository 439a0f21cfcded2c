import type { CallControl } from '@coterie/kv';

export { GatewayUser as User } from '@coterie/peer/gateway';

/** For reads. The peer's `requestTimeoutMs` applies, and a client enforces its own deadline. */
export const defaultControl: CallControl = {};
