import type { CallControl } from '@coterie/kv';

export { GatewayUser as User } from '@coterie/peer/gateway';

/** The peer's `requestTimeoutMs` applies. A client enforces its own deadline. */
export const defaultControl: CallControl = {};
