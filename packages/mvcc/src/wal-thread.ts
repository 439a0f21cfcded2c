export type { WalThreadData, WalThreadFailure } from '@coterie/wal';

/** Re-exposes the log thread's entry point from `@coterie/wal`, for workers that are started by this module's name. */
const program = '@coterie/wal/wal-thread';
await import(program);
