import type { PlainError } from '@coterie/errors';
import { isAddressBook, type AddressBook } from '../data-dir/address-book.js';
import type { Founder, Identity } from '../data-dir/identity.js';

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

const types = new Set([
  ...['who', 'iam', 'promise', 'join', 'joined', 'refused', 'rebuild', 'hashes', 'standing'],
  ...['change', 'declined', 'health', 'closing'],
]);
const addressed = new Set(['promise', 'joined', 'refused']);
const states = new Set(['empty', 'promised', 'member']);

/** Returns undefined for any bytes that are not a well-formed message. */
export function decodeControl(bytes: Uint8Array): ControlMessage | undefined {
  if (bytes.length > controlBytesMax) return undefined;
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    return undefined;
  }
  if (typeof value !== 'object' || value === null) return undefined;
  const m = value as Record<string, unknown>;
  const shaped =
    types.has(m['type'] as string) &&
    states.has(m['state'] as string) &&
    typeof m['name'] === 'string' &&
    typeof m['incarnation'] === 'string' &&
    isNames(m['names']) &&
    isOptionalNumber(m['uid']) &&
    isOptionalNumber(m['memberId']) &&
    isOptionalNumber(m['supports']) &&
    isOptionalNumber(m['featureLevel']) &&
    (!addressed.has(m['type'] as string) || typeof m['to'] === 'string') &&
    (m['type'] !== 'promise' || isNumber(m['promiseUid'])) &&
    (m['type'] !== 'join' || typeof m['url'] === 'string') &&
    (m['type'] !== 'joined' || (isNumber(m['memberId']) && isFounders(m['founders']))) &&
    (m['type'] !== 'rebuild' || (isNumber(m['memberId']) && isNumber(m['minIndex']))) &&
    (m['type'] !== 'hashes' || (isNumber(m['memberId']) && isNumber(m['format']) && isHashes(m['hashes']))) &&
    (m['type'] !== 'standing' || isLogReport(m)) &&
    isMembership(m) &&
    (m['founders'] === undefined || isFounders(m['founders'])) &&
    (m['members'] === undefined || isMembers(m['members']));
  return shaped ? (value as ControlMessage) : undefined;
}

function isNumber(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isOptionalNumber(value: unknown): boolean {
  return value === undefined || isNumber(value);
}

function isNames(value: unknown): boolean {
  return Array.isArray(value) && value.length > 0 && value.every((name) => typeof name === 'string');
}

function isHashes(value: unknown): boolean {
  const isTriple = (hash: unknown): boolean => Array.isArray(hash) && hash.length === 3 && hash.every(isNumber);
  return Array.isArray(value) && value.length <= hashesMax && value.every(isTriple);
}

function isLogReport(m: Readonly<Record<string, unknown>>): boolean {
  const areNumbers = (value: unknown, count: number): boolean =>
    Array.isArray(value) && value.length === count && value.every(isNumber);
  return (
    [m['memberId'], m['term'], m['lastIndex'], m['asks'], m['answers']].every(isNumber) &&
    typeof m['leads'] === 'boolean' &&
    areNumbers(m['durable'], 2) &&
    areNumbers(m['commit'], 2) &&
    (m['committed'] === undefined || areNumbers(m['committed'], 3)) &&
    (m['recalls'] === undefined || areNumbers(m['recalls'], 4))
  );
}

/** Checks the fields that feature level 5 has added. */
function isMembership(m: Readonly<Record<string, unknown>>): boolean {
  const { commit, states } = (m['report'] ?? { commit: 0, states: [] }) as Record<string, unknown>;
  const { code, message } = (m['error'] ?? {}) as Record<string, unknown>;
  return (
    [m['version'], m['link']].every(isOptionalNumber) &&
    [m['url'], m['leaderUrl'], m['zone']].every((text) => text === undefined || typeof text === 'string') &&
    (m['book'] === undefined || isAddressBook(m['book'])) &&
    (m['moved'] === undefined || (Array.isArray(m['moved']) && m['moved'].every(isMove))) &&
    (m['fate'] === undefined || Array.isArray(m['fate'])) &&
    (m['type'] !== 'refused' || typeof m['reason'] === 'string') &&
    (m['type'] !== 'change' || (isNumber(m['nonce']) && isNumber(m['term']))) &&
    (m['type'] !== 'declined' || (isNumber(m['nonce']) && typeof code === 'string' && typeof message === 'string')) &&
    m['report'] !== null &&
    isNumber(commit) &&
    Array.isArray(states) &&
    states.every((state) => Array.isArray(state) && state.length === 3 && state.every(isNumber))
  );
}

function isFounders(value: unknown): boolean {
  return (
    Array.isArray(value) &&
    value.every(
      (f: Partial<Founder> | null) =>
        typeof f?.name === 'string' && typeof f.url === 'string' && typeof f.incarnation === 'string',
    )
  );
}

function isMembers(value: unknown): boolean {
  return (
    Array.isArray(value) &&
    value.every(
      (m: Partial<ReportedMember> | null) =>
        isNumber(m?.id) &&
        typeof m?.name === 'string' &&
        typeof m.incarnation === 'string' &&
        typeof m.voter === 'boolean',
    )
  );
}

function isMove(value: unknown): boolean {
  return Array.isArray(value) && value.length === 3 && value.every((text) => typeof text === 'string');
}
