import type { BinaryKey } from '../command/binary-key.js';

/**
 * What travels on each hop: between a handle and its hub, and between the hubs of two members. Each kind gives its own
 * meaning to a record's `number`. A hub or handle skips the kinds that it does not know.
 */
export const recordKinds = {
  /** The number is the message's revision. */
  message: 1,
  /** Interest in a name. From a handle, the subscription's id. From a member, its count of handles. 0 ends it. */
  name: 2,
  /** The same for a prefix. */
  prefix: 3,
  /** Asks a member to confirm that it has handled all earlier records. The number is the round. */
  confirm: 4,
  /** From a member, the round. To a handle: all members know its subscriptions up to this id. */
  confirmed: 5,
  /** To a handle: its subscriptions up to this id have started, but a silent member may not know them. */
  confirmedInPart: 6,
  /** To a handle: the subscription with this id is refused. The value is a `PlainError` as JSON. */
  refused: 7,
  /** To a handle: its subscriptions below this id may be missing messages. */
  gapBegan: 8,
  /** To a handle: delivery has resumed for its subscriptions from this id on. */
  gapEnded: 9,
  /** From a member, before its first confirmation: it has accepted messages without knowing the receiver's interest. */
  missed: 10,
  /** To a handle: the member is about to close. A client sends nothing more, and leaves once it has its answers. */
  closing: 11,
} as const;

/** The number of a `gapBegan` for all subscriptions. */
export const everySubscription = Number.MAX_SAFE_INTEGER;

/** u8 kind, u16 length of the name, u32 length of the value, f64 number; little-endian. The name and value follow. */
export const recordHeadBytes = 15;

const noBytes = new Uint8Array();

/** One record. All kinds share this shape, so one codec serves them. Its value is never modified. */
export class ChannelRecord {
  constructor(
    readonly kind: number,
    readonly number: number,
    readonly name: BinaryKey = '',
    readonly value: Uint8Array = noBytes,
  ) {}
}

export function recordBytes({ name, value }: ChannelRecord): number {
  return recordHeadBytes + name.length + value.length;
}

export function isInterest({ kind }: ChannelRecord): boolean {
  return kind === recordKinds.name || kind === recordKinds.prefix;
}

/** One channel, or all channels whose names start with `name`. */
export interface Interest {
  /** `recordKinds.name` or `recordKinds.prefix`. */
  readonly kind: number;
  readonly name: BinaryKey;
}

/** Identifies an interest in a Map. */
export function interestKey({ kind, name }: Interest): string {
  return (kind === recordKinds.prefix ? '*' : '=') + name;
}
