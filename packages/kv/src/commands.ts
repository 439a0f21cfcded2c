/**
 * What every member of a cluster agrees on about commands: their encoding, their limits, and the levels of features.
 * For those who build an engine.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { prefixRange } from '@coterie/kv/commands';
 *
 * console.log(prefixRange('a')); // { start: 'a', end: 'b' }
 * ```
 */
export type { BinaryKey, DeleteReason, KeyRange } from './command/binary-key.js';
export { ByteReader, corrupt, getU48 } from './command/byte-reader.js';
export { ByteWriter } from './command/byte-writer.js';
export { checkRequest } from './command/check-request.js';
export {
  commandFormat,
  commandTag,
  nonceLength,
  ownerLength,
  sequencedHeadBytes,
  type Command,
} from './command/command.js';
export { decodeCommand, decodeSequencedHead } from './command/decode.js';
export {
  encodeCloseSession,
  encodeEndSession,
  encodeExpireLeases,
  encodeOpenSession,
  encodeRaiseRevision,
  encodeSkip,
  encodeStamp,
  encodeTouch,
  encodeWrite,
  readdress,
} from './command/encode.js';
export { changedStore, keptBytes, keptForm, returnsEntries } from './command/stored-outcome.js';
export {
  claimedKey,
  isClaimable,
  jobKey,
  jobOrder,
  jobPriority,
  numberedKey,
  parseJobKey,
  returnedKey,
  type JobKey,
  type JobState,
} from './command/job-key.js';
export {
  compareKeys,
  disjointRanges,
  inRange,
  keyAlone,
  onlyKey,
  prefixRange,
  rangesOverlap,
} from './command/key-range.js';
export { isOptional, isUrgent } from './command/operation.js';
export { RangeTree } from './command/range-tree.js';
export { requestBytes } from './command/request-bytes.js';
export { mayChangeKeys } from './command/may-change-keys.js';
export type {
  AddOperation,
  CompareSign,
  Comparison,
  DeleteOperation,
  JobClaim,
  KeyRequest,
  LeaseHandle,
  LeaseRequest,
  Operation,
  OperationResult,
  PutOperation,
  RangeOperation,
  RawEntry,
  RawRange,
  SettingRequest,
  TxnOperation,
  WriteRequest,
  WriteResult,
} from './command/operation.js';
export { readOutcome, writeOutcome } from './command/outcome-codec.js';
export { refusalError, type CommandOutcome, type Refusal } from './command/refusal.js';
export { isSetting, nestingMax } from './command/request-codec.js';
export {
  featureLevels,
  firstFeatureLevel,
  heldLevel,
  levelOf,
  lowestServedLevel,
  newestFeatureLevel,
  supportedLevel,
} from './features.js';
export { defaultLimits, replicatedLimits, resolveLimits, revisionMax, type MvccLimits } from './limits.js';
