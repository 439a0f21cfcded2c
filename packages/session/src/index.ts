/**
 * The proposer's side of exactly-once writes: it numbers each write, resends it if it is lost, and settles it once.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { Proposer, type ProposerOptions } from '@coterie/session';
 *
 * export async function removeAll(options: ProposerOptions): Promise<number> {
 *   const proposer = new Proposer(options);
 *   const { revision } = await proposer.write({ kind: 'delete', range: { start: '' }, prev: false });
 *   proposer.close();
 *   return revision;
 * }
 * ```
 */
export {
  memberCapabilities,
  memberPortLimits,
  memberSurface,
  type HistoryInfo,
  type IteratePage,
  type KnownMember,
  type MemberEngine,
  type MemberReport,
  type SessionEvent,
} from './member-surface.js';
export { memberCalls, transferRequest, type ManagementEngine } from './member-calls.js';
export type { MemberChange, MemberInfo, Members } from './members.js';
export { Proposer } from './proposer.js';
export type { ProposerOptions } from './proposer-options.js';
export { Deadlines, remaining } from './deadlines.js';
export type { KeptOutcome, SessionListener, SessionLookup, SessionReplica } from './replica.js';
export { ownerOf } from './session-opening.js';
export { closedError, sessionExpiredError, withOutcome } from './write-errors.js';
export { requestBytes } from '@coterie/kv/commands';
export { refuseLater, WriteQueue, type WriteQueueOptions } from './write-queue.js';
export { drawRestoredUid, isRestoredUid } from './cluster-uid.js';
