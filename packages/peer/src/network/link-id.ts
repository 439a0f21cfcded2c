import type { NodeId } from '@coterie/raft';
import { crc32c } from '@coterie/wal';

/** Lower ids are positions in a static list. */
const hashedMin = 1024;
/** Ids stay below 2^31, so that a custom transport can encode them in 32 bits. */
const hashedCount = 2 ** 31 - hashedMin;

/**
 * The link id of a member that is not in the founders' static list. A member keeps it when its address changes. The
 * leader refuses a join whose id collides with another member's.
 */
export function linkIdOf(name: string, url: string): NodeId {
  return hashedMin + (crc32c(Buffer.from(`${name} ${url}`, 'utf8')) % hashedCount);
}
