import { parseUrl } from '@coterie/system';
import type { BootstrapRecord } from '../data-dir/bootstrap-record.js';
import { flag, listOf, optional, parseJson, shape, whole, type Check } from '../options/shapes.js';

/**
 * The only message of discovery: a peer's current state. A probe carries the sender's, and its answer the receiver's.
 * Whatever it says about the {@link BootstrapRecord} is durable.
 */
export interface Announcement extends BootstrapRecord {
  readonly name: string;
  readonly incarnation: string;
  /** The URL that the peer advertises. */
  readonly url: string;
  /** The uid of the cluster that the peer is a member of. */
  readonly memberOf?: number;
  /** The peer's `cluster.expect`. */
  readonly expect?: number;
  /** Set if the peer may become a founder: see `Listing.rank`. */
  readonly rank?: number;
  /** The incarnations of the founders that the peer would choose now, if it is ready to bootstrap. */
  readonly choice?: readonly string[];
  /** The URLs of the peers that answer this one. */
  readonly peers?: readonly string[];
}

/** Larger announcements are dropped unread. */
const announcementBytesMax = 64 * 1024;
/** The longest name, incarnation or URL. */
const textLengthMax = 2048;

/** A member announces only who and where it is. */
export function memberAnnouncement(
  { name, incarnation, uid }: { readonly name: string; readonly incarnation: string; readonly uid: number },
  url: string,
): Announcement {
  return { name, incarnation, url, epoch: 0, memberOf: uid };
}

export function encodeAnnouncement(announcement: Announcement): Uint8Array {
  return Buffer.from(JSON.stringify(announcement), 'utf8');
}

const shortText: Check = (value) => typeof value === 'string' && value !== '' && value.length <= textLengthMax;
const address: Check = (value) => shortText(value) && parseUrl(value as string) !== undefined;
const peerFields = { name: shortText, incarnation: shortText, url: address, epoch: whole };
const isAnnouncement = shape({
  ...peerFields,
  memberOf: optional(whole),
  expect: optional(whole),
  rank: optional(whole),
  existing: optional(whole),
  choice: optional(listOf(shortText)),
  peers: optional(listOf(address)),
  promise: optional(shape({ uid: whole, founders: listOf(shape(peerFields), Infinity, 1) })),
  vote: optional(shape({ round: whole, accepted: optional(shape({ round: whole, commit: flag })) })),
});

/** Returns undefined for any bytes that are not a well-formed announcement. Unknown fields are ignored. */
export function decodeAnnouncement(bytes: Uint8Array): Announcement | undefined {
  const value = bytes.length > announcementBytesMax ? undefined : parseJson(bytes);
  return isAnnouncement(value) ? (value as Announcement) : undefined;
}
