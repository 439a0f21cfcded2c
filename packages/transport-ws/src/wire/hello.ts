import type { LinkFault, TransportPeer } from '@coterie/raft';
import { packer } from './packing.js';
import { malformed, StrictReader } from './strict-reader.js';

/** The protocol for ends that do not negotiate a version. */
export const protocolVersion = 1;
/** Used if both ends offer it in the upgrade. It adds proofs to the hello and the welcome. */
export const newestProtocolVersion = 2;

/** The maximum size of a connection's first message, which is read before authentication. */
export const maxHelloBytes = 4 << 10;
/** Longest name or cluster id, in bytes of UTF-8, so that a hello always fits. */
export const maxNameBytes = 512;
export const maxIncarnationBytes = 256;
/** The maximum size of a request or its response. */
export const maxRequestBytes = 512 << 10;

const magic = 'coterie';

/** A connection's purpose: Raft messages and bytes, one snapshot, a remote client's calls, or one request. */
export type Lane = 'raft' | 'snapshot' | 'client' | 'request';
const lanes = ['raft', 'snapshot', 'client', 'request'] as const satisfies readonly Lane[];

/** The dialler's first message. */
export interface Hello {
  readonly version: number;
  readonly lane: Lane;
  readonly clusterId: string;
  readonly from: { readonly id: number; readonly name: string };
  /** The intended recipient: a reused address must not deliver one member's messages to another. */
  readonly to: { readonly id: number; readonly name: string };
  readonly incarnation: Uint8Array;
  /** The proof of the cluster secret, see `ClusterSecret`. Empty without a secret, and in protocol 1. */
  readonly proof: Uint8Array;
}

/** The response to a valid hello. An invalid one gets a close frame with one of {@link closeCodes}. */
export interface Welcome {
  readonly version: number;
  readonly from: { readonly id: number; readonly name: string };
  readonly incarnation: Uint8Array;
  readonly proof: Uint8Array;
}

/** WebSocket close codes (RFC 6455 §7.4). Those from 4000 on are private. */
export const closeCodes = {
  closing: 1001,
  malformed: 4000,
  otherVersion: 4001,
  otherCluster: 4002,
  stranger: 4003,
  misdirected: 4004,
  replaced: 4006,
  notAdmitted: 4007,
  removed: 4008,
  done: 4009,
  full: 4010,
} as const;

export type CloseCode = (typeof closeCodes)[keyof typeof closeCodes];

const packr = packer();

export function encodeHello(hello: Hello): Uint8Array {
  const { version, lane, clusterId, from, to, incarnation, proof } = hello;
  return packr().pack([
    magic,
    version,
    lanes.indexOf(lane),
    clusterId,
    from.id,
    from.name,
    to.id,
    to.name,
    incarnation,
    proof,
  ]);
}

/** @throws CoterieError ERR_PROTOCOL */
export function decodeHello(bytes: Uint8Array): Hello {
  const reader = begin(bytes, 10);
  const version = reader.uint();
  const lane = lanes[reader.uint()] ?? malformed('unknown lane');
  const clusterId = reader.text();
  const from = { id: reader.uint(), name: reader.text() };
  const to = { id: reader.uint(), name: reader.text() };
  const hello: Hello = { version, lane, clusterId, from, to, incarnation: opaque(reader), proof: opaque(reader) };
  reader.end();
  return hello;
}

export function encodeWelcome({ version, from, incarnation, proof }: Welcome): Uint8Array {
  return packr().pack([magic, version, from.id, from.name, incarnation, proof]);
}

/** @throws CoterieError ERR_PROTOCOL */
export function decodeWelcome(bytes: Uint8Array): Welcome {
  const reader = begin(bytes, 6);
  const version = reader.uint();
  const from = { id: reader.uint(), name: reader.text() };
  const welcome: Welcome = { version, from, incarnation: opaque(reader), proof: opaque(reader) };
  reader.end();
  return welcome;
}

/** The local identity and peer list that a hello is checked against. */
export interface HelloContext {
  readonly self: { readonly id: number; readonly name: string };
  readonly clusterId: string;
  peer(id: number): TransportPeer | undefined;
  /** Finds a listed peer by name, excluding the local one. */
  peerNamed(name: string): TransportPeer | undefined;
  admit(peer: TransportPeer, incarnation: Uint8Array): boolean;
}

/** The result of the handshake's authentication. */
export interface Authentication {
  /** The negotiated protocol version. */
  readonly version: number;
  /** Why the sender is not authenticated as this peer, or `undefined` if it is. */
  whyNot(peer: TransportPeer): string | undefined;
}

export type Verdict =
  | { readonly ok: true; readonly peer: TransportPeer; readonly lane: Lane }
  | { readonly ok: false; readonly code: CloseCode; readonly reason: string };

/** Decides whether to accept a hello. Refusal reasons are sent to the dialler, so they reveal no local names. */
export function checkHello(hello: Hello, judge: HelloContext, authentication: Authentication): Verdict {
  const no = (code: CloseCode, reason: string): Verdict => ({ ok: false, code, reason });
  if (hello.version !== authentication.version)
    return no(closeCodes.otherVersion, `protocol ${authentication.version} is spoken here`);
  if (hello.clusterId !== judge.clusterId) return no(closeCodes.otherCluster, 'another cluster lives here');
  if (hello.to.id !== judge.self.id || hello.to.name !== judge.self.name)
    return no(closeCodes.misdirected, 'somebody else lives here');
  const peer = judge.peer(hello.from.id);
  if (peer === undefined || peer.name !== hello.from.name) return no(closeCodes.stranger, 'not listed here');
  const authFailure = authentication.whyNot(peer);
  if (authFailure !== undefined) return no(closeCodes.notAdmitted, authFailure);
  if (!judge.admit(peer, hello.incarnation)) return no(closeCodes.notAdmitted, 'not admitted');
  return { ok: true, peer, lane: hello.lane };
}

/** Decides whether to accept the hello of a request. Its sender need not be listed. */
export function checkRequestHello(
  hello: Hello,
  judge: HelloContext,
  authentication: Authentication,
): Extract<Verdict, { ok: false }> | undefined {
  // The sender knows no ids, and perhaps not the local name.
  const to = { id: judge.self.id, name: hello.to.name === '' ? judge.self.name : hello.to.name };
  const caller = { ...hello.from, address: '' };
  const verdict = checkHello({ ...hello, to }, { ...judge, peer: () => caller }, authentication);
  return verdict.ok ? undefined : verdict;
}

/** Checks that the listener is the peer that was dialled. Returns the fault if not. */
export function checkWelcome(
  welcome: Welcome,
  peer: TransportPeer,
  admit: HelloContext['admit'],
  authentication: Authentication,
): LinkFault | undefined {
  if (welcome.version !== authentication.version)
    return { reason: 'other-version', detail: `protocol ${welcome.version} is spoken there` };
  // A client or a request dials an address, and accepts whichever member answers.
  if (peer.id !== 0 && (welcome.from.id !== peer.id || welcome.from.name !== peer.name))
    return { reason: 'misdirected', detail: 'somebody else lives there' };
  const authFailure = authentication.whyNot(peer);
  if (authFailure !== undefined) return { reason: 'not-admitted', detail: authFailure };
  return admit(peer, welcome.incarnation) ? undefined : { reason: 'not-admitted', detail: 'it was not admitted here' };
}

function begin(bytes: Uint8Array, elements: number): StrictReader {
  if (bytes.length > maxHelloBytes) malformed(`a hello of ${bytes.length} bytes`);
  const reader = new StrictReader(bytes);
  reader.tuple(elements);
  if (reader.text() !== magic) malformed('not a hello of this protocol');
  return reader;
}

function opaque(reader: StrictReader): Uint8Array {
  const bytes = reader.bin();
  if (bytes.length > maxIncarnationBytes) malformed('an opaque field is too long');
  return new Uint8Array(bytes);
}
