import type { BootstrapRecord } from '../data-dir/bootstrap-record.js';
import { isObject } from '../options/value-checks.js';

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

/** Returns undefined for any bytes that are not a well-formed announcement. Unknown fields are ignored. */
export function decodeAnnouncement(bytes: Uint8Array): Announcement | undefined {
  if (bytes.length > announcementBytesMax) return undefined;
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    return undefined;
  }
  const wellFormed =
    isPeer(value) &&
    ['memberOf', 'expect', 'rank', 'existing'].every((field) => optional(value[field], isNumber)) &&
    optional(value['choice'], (choice) => isList(choice, isText)) &&
    optional(value['peers'], (peers) => isList(peers, isUrl)) &&
    optional(value['promise'], isProposal) &&
    optional(value['vote'], isVote);
  return wellFormed ? (value as Announcement) : undefined;
}

type Check = (value: unknown) => boolean;

function optional(value: unknown, check: Check): boolean {
  return value === undefined || check(value);
}

function isList(value: unknown, check: Check): value is readonly unknown[] {
  return Array.isArray(value) && value.every(check);
}

function isNumber(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== '' && value.length <= textLengthMax;
}

function isUrl(value: unknown): boolean {
  return isText(value) && URL.canParse(value);
}

function isPeer(value: unknown): value is Readonly<Record<string, unknown>> {
  if (!isObject(value)) return false;
  return isText(value['name']) && isText(value['incarnation']) && isUrl(value['url']) && isNumber(value['epoch']);
}

function isProposal(value: unknown): boolean {
  return isObject(value) && isNumber(value['uid']) && isList(value['founders'], isPeer) && value['founders'].length > 0;
}

function isVote(value: unknown): boolean {
  const isAccepted: Check = (each) => isObject(each) && isNumber(each['round']) && typeof each['commit'] === 'boolean';
  return isObject(value) && isNumber(value['round']) && optional(value['accepted'], isAccepted);
}
