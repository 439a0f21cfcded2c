import type { PlainError } from '@coterie/errors';
import { isAddressBook, type AddressBook } from '../data-dir/address-book.js';
import type { Founder, Identity } from '../data-dir/identity.js';
import {
  flag,
  listOf,
  oneOf,
  optional,
  parseJson,
  shape,
  text,
  tupleOf,
  whole,
  type Check,
} from '../options/shapes.js';

/** A peer's progress toward membership. `promised` means that it has agreed to a bootstrap. */
export type JoinState = 'empty' | 'promised' | 'member';

export interface Sender {
  readonly name: string;
  readonly incarnation: string;
  readonly state: JoinState;
  readonly uid?: number;
  /** The founders' names, or the static list of a peer that is not a member. Sorted. */
  readonly names: readonly string[];
  /** The highest feature level that the sender supports. Default 1. */
  readonly supports?: number;
  /** The version of the sender's address book. Default 0. */
  readonly version?: number;
  /** The sender's address book, if the receiver may have an older one. */
  readonly book?: AddressBook;
}

/** A voter or learner as a member reports it. */
export interface ReportedMember {
  readonly id: number;
  readonly name: string;
  readonly incarnation: string;
  readonly voter: boolean;
}

/** The leader's view of all members. */
export interface HealthReport {
  readonly commit: number;
  readonly states: readonly (readonly [memberId: number, healthy: 0 | 1, lag: number])[];
}

/**
 * The messages that peers exchange outside Raft. `to` is the recipient's incarnation, so that a late message cannot
 * bind a later incarnation of the same name.
 *
 * They are rare and small, so they are encoded as JSON.
 */
export type ControlMessage = Sender &
  (
    | { readonly type: 'who'; readonly url?: string; readonly memberId?: number }
    | {
        readonly type: 'iam';
        readonly memberId?: number;
        readonly founders?: readonly Founder[];
        readonly members?: readonly ReportedMember[];
        readonly appliedIndex?: number;
        readonly leader?: string;
        readonly leaderUrl?: string;
        /** Without a leader: the voters that the sender reaches at another address than the recorded one. */
        readonly moved?: readonly (readonly [name: string, incarnation: string, url: string])[];
        /** For an asking member that is not listed: whether it was removed on request, or may rejoin. */
        readonly fate?: readonly [memberId: number, fate: 'removed' | 'dropped'];
        /** The active feature level, as applied on the sender. */
        readonly featureLevel?: number;
        readonly url: string;
      }
    | { readonly type: 'promise'; readonly to: string; readonly promiseUid: number }
    | {
        readonly type: 'join';
        readonly url: string;
        /** The sender has `cluster.join`, or was a member: it does not rely on being listed. */
        readonly unlisted?: boolean;
        /** False if the sender's options have no static list. Its name may still be a founder's. */
        readonly hasList?: boolean;
        readonly learner?: boolean;
        readonly zone?: string;
      }
    | {
        readonly type: 'joined';
        readonly to: string;
        readonly memberId: number;
        readonly founders: readonly Founder[];
        readonly link?: number;
      }
    | {
        readonly type: 'refused';
        readonly to: string;
        readonly reason: string;
        /** `wait`: the obstacle may pass by itself. `renew`: the sender needs a new incarnation. */
        readonly remedy?: 'wait' | 'renew';
      }
    /**
     * Asks the leader of `term` for a change of the configuration with the given `version`. The sender repeats it until
     * it has applied the change, or gets `declined`.
     */
    | { readonly type: 'change'; readonly nonce: number; readonly term: number; readonly change: unknown }
    | { readonly type: 'declined'; readonly nonce: number; readonly error: PlainError }
    /** From the leader, a report. To the leader, a request for one. */
    | { readonly type: 'health'; readonly report?: HealthReport }
    /** To the leader: the sender is shutting down. From the leader: whether to wait until its vote is passed on. */
    | { readonly type: 'closing'; readonly wait?: boolean }
    /** Requests a snapshot. The sender has lost its state, and its log starts at `minIndex`. */
    | { readonly type: 'rebuild'; readonly memberId: number; readonly minIndex: number }
    /** The sender's state hashes, in the given format. */
    | {
        readonly type: 'hashes';
        readonly memberId: number;
        readonly format: number;
        readonly hashes: readonly HashTriple[];
      }
    /**
     * The sender's log position, and what it knows of the receiver's disk. Sent only to members that support feature
     * level 3.
     */
    | {
        readonly type: 'standing';
        readonly memberId: number;
        readonly term: number;
        readonly lastIndex: number;
        readonly leads: boolean;
        /** A nonce that requests an answer, or 0. */
        readonly asks: number;
        /** The nonce that this message answers, or 0. A late frame may reach a restarted process. */
        readonly answers: number;
        /** The term and last index that are durable on the sender. */
        readonly durable: readonly [term: number, index: number];
        /** Term and index of the last entry that it knows as committed. */
        readonly commit: readonly [term: number, index: number];
        /** An entry that both know as committed. */
        readonly committed?: LogSample;
        /** What the receiver has acknowledged. Unknown values are 0. */
        readonly recalls?: readonly [memberId: number, term: number, index: number, vote: number];
      }
  );

export type ControlMessageOf<Type extends ControlMessage['type']> = ControlMessage & { readonly type: Type };

/** A log entry's fingerprint, for comparison with another log. A `digest` of 0 means that only the term is known. */
export type LogSample = readonly [index: number, term: number, digest: number];

/** An encoded state hash: the index, the hash chain up to it, and the checksum of the records at that index. */
export type HashTriple = readonly [index: number, chain: number, content: number];

/** The version of this build's hash function. Only hashes of the same version are compared. */
export const hashFormat = 1;

/** The most hashes that a member keeps. */
const hashesMax = 16;

/** Larger control messages are dropped unread. The largest lists 64 members twice, with URLs of 1 KiB. */
const controlBytesMax = 500 * 1024;

/** The fields that identify the sender of a control message. */
export function senderOf({ name, incarnation, uid, memberId }: Identity, names: readonly string[]): Sender {
  if (uid === undefined) return { name, incarnation, state: 'empty', names };
  return { name, incarnation, state: memberId === undefined ? 'promised' : 'member', uid, names };
}

export function encodeControl(message: ControlMessage): Uint8Array {
  return Buffer.from(JSON.stringify(message), 'utf8');
}

const founders = listOf(shape({ name: text, url: text, incarnation: text }));

/** The fields that each type requires. */
const fieldsByType: Readonly<Record<ControlMessage['type'], Check>> = {
  who: shape({}),
  iam: shape({}),
  promise: shape({ to: text, promiseUid: whole }),
  join: shape({ url: text }),
  joined: shape({ to: text, memberId: whole, founders }),
  refused: shape({ to: text, reason: text }),
  change: shape({ nonce: whole, term: whole }),
  declined: shape({ nonce: whole, error: shape({ code: text, message: text }) }),
  health: shape({}),
  closing: shape({}),
  rebuild: shape({ memberId: whole, minIndex: whole }),
  hashes: shape({ memberId: whole, format: whole, hashes: listOf(tupleOf(whole, 3), hashesMax) }),
  standing: shape({
    memberId: whole,
    term: whole,
    lastIndex: whole,
    leads: flag,
    asks: whole,
    answers: whole,
    durable: tupleOf(whole, 2),
    commit: tupleOf(whole, 2),
    committed: optional(tupleOf(whole, 3)),
    recalls: optional(tupleOf(whole, 4)),
  }),
};

/** The fields that are checked in a message of any type. */
const commonFields = shape({
  type: oneOf(...Object.keys(fieldsByType)),
  state: oneOf('empty', 'promised', 'member'),
  name: text,
  incarnation: text,
  names: listOf(text, Infinity, 1),
  uid: optional(whole),
  memberId: optional(whole),
  supports: optional(whole),
  featureLevel: optional(whole),
  version: optional(whole),
  link: optional(whole),
  url: optional(text),
  leaderUrl: optional(text),
  zone: optional(text),
  founders: optional(founders),
  members: optional(listOf(shape({ id: whole, name: text, incarnation: text, voter: flag }))),
  book: optional(isAddressBook),
  moved: optional(listOf(tupleOf(text, 3))),
  fate: optional(Array.isArray),
  report: optional(shape({ commit: whole, states: listOf(tupleOf(whole, 3)) })),
});

/** Returns undefined for any bytes that are not a well-formed message. */
export function decodeControl(bytes: Uint8Array): ControlMessage | undefined {
  const message = (bytes.length > controlBytesMax ? undefined : parseJson(bytes)) as ControlMessage;
  return commonFields(message) && fieldsByType[message.type](message) ? message : undefined;
}
