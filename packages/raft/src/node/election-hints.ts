import type { RaftCore } from '../core/core.js';
import type { LogPoint } from '../core/log.js';
import { isWellFormed } from '../core/message-check.js';
import type { Index, Message, NodeId, Term } from '../core/messages.js';
import type { LogTime, LogTimeReport } from './log-time.js';
import type { NodeParts } from './node-parts.js';
import type { OutageRecovery } from './outage-recovery.js';
import type { Projection } from './outage-reports.js';

/** State that a member's log does not show, and that an election may depend on. */
export interface ElectionHint extends LogTimeReport {
  /** The sender's term. */
  readonly term: Term;
  /** A committed entry. */
  readonly commit: LogPoint;
  /** Releases up to 0.9.0 neither send nor read it. */
  readonly projection?: Projection | undefined;
}

/** Replaces the count of a command list. No list is that long. */
const marker = 0xffff_ffff;
const markerBytes = 4;
const fieldCount = 6;
const hintBytes = markerBytes + 8 * fieldCount;
const projectionBytes = 16;

/**
 * Little-endian: the marker, then term, commit index, commit term, stamp, log time and `sure`, each as f64. The log
 * time and the wall clock of a projection may follow.
 */
export function encodeHint({ term, commit, stampMs, logTimeMs, sure, projection }: ElectionHint): Uint8Array {
  const bytes = new Uint8Array(hintBytes + (projection === undefined ? 0 : projectionBytes));
  const view = new DataView(bytes.buffer);
  view.setUint32(0, marker, true);
  const fields = [term, commit.index, commit.term, stampMs, Math.floor(logTimeMs), Number(sure)];
  if (projection !== undefined) fields.push(Math.floor(projection.logTimeMs), Math.floor(projection.wallMs));
  fields.forEach((field, i) => view.setFloat64(markerBytes + 8 * i, field, true));
  return bytes;
}

/** Returns undefined for any other bytes. Further fields of a later release are ignored. */
export function decodeHint(bytes: Uint8Array): ElectionHint | undefined {
  if (bytes.length < hintBytes) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (view.getUint32(0, true) !== marker) return undefined;
  const fields = Array.from({ length: fieldCount }, (_, i) => view.getFloat64(markerBytes + 8 * i, true));
  if (!fields.every((field) => Number.isSafeInteger(field) && field >= 0)) return undefined;
  const [term = 0, index = 0, commitTerm = 0, stampMs = 0, logTimeMs = 0, sure = 0] = fields;
  const projection = decodeProjection(view);
  return { term, commit: { index, term: commitTerm }, stampMs, logTimeMs, sure: sure === 1, projection };
}

function decodeProjection(view: DataView): Projection | undefined {
  if (view.byteLength < hintBytes + projectionBytes) return undefined;
  const logTimeMs = view.getFloat64(hintBytes, true);
  const wallMs = view.getFloat64(hintBytes + 8, true);
  return Number.isSafeInteger(logTimeMs) && Number.isSafeInteger(wallMs) ? { logTimeMs, wallMs } : undefined;
}

/**
 * Sends the commit index and log time along with each vote request and its answer. Only a leader spreads them
 * otherwise, and an election has none.
 *
 * A hint travels beside the Raft message, because release 0.9.0 refuses a message with more fields. It states only
 * facts that stay true, so it may be lost, late or repeated.
 */
export class ElectionHints {
  readonly #core: RaftCore;
  readonly #logTime: LogTime;
  readonly #outage: OutageRecovery;
  readonly #parts: Pick<NodeParts, 'machine' | 'transport' | 'notices'>;

  constructor(
    core: RaftCore,
    logTime: LogTime,
    outage: OutageRecovery,
    parts: Pick<NodeParts, 'machine' | 'transport' | 'notices'>,
  ) {
    this.#core = core;
    this.#logTime = logTime;
    this.#outage = outage;
    this.#parts = parts;
  }

  /** Call it for each outgoing message. */
  sending({ type, to }: Message): void {
    if (type === 'vote' || type === 'preVote') this.#send(to, Infinity);
  }

  /** Call it for each incoming message, before the core's answer is sent. */
  received(message: Message): void {
    if (message.type !== 'vote' && message.type !== 'preVote') return;
    const { id } = this.#core;
    if (message.to === id && message.from !== id && isWellFormed(message)) this.#send(message.from, message.lastIndex);
  }

  take(hint: ElectionHint, from: NodeId): void {
    this.#outage.reported(from, hint.projection);
    this.#logTime.reported(hint);
    if (this.#core.learnCommit(hint.commit, hint.term)) this.#parts.notices?.({ type: 'hint', action: 'commit' });
  }

  /** @param lastIndex the end of the receiver's log, which cannot verify a later entry */
  #send(to: NodeId, lastIndex: Index): void {
    const core = this.#core;
    const index = Math.max(core.firstIndex - 1, Math.min(core.commit, lastIndex));
    const commit = { index, term: core.termAt(index)! };
    const time = this.#logTime.report(this.#parts.machine.logTimeMs());
    const projection = this.#outage.project();
    this.#parts.transport.sendBytes(to, encodeHint({ term: core.term, commit, ...time, projection }));
  }
}
