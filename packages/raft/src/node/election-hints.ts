import type { RaftCore } from '../core/core.js';
import type { LogPoint } from '../core/log.js';
import { isWellFormed } from '../core/message-check.js';
import type { Index, Message, NodeId, Term } from '../core/messages.js';
import type { LogTime, LogTimeReport } from './log-time.js';
import type { NodeParts } from './node-parts.js';

/** State that a member's log does not show, and that an election may depend on. */
export interface ElectionHint extends LogTimeReport {
  /** The sender's term. */
  readonly term: Term;
  /** A committed entry. */
  readonly commit: LogPoint;
}

/** Replaces the count of a command list. No list is that long, so releases up to 0.3.0 drop the item. */
const marker = 0xffff_ffff;
const markerBytes = 4;
const fieldCount = 6;
const hintBytes = markerBytes + 8 * fieldCount;

/** Little-endian: the marker, then term, commit index, commit term, stamp, log time and `sure`, each as f64. */
export function encodeHint({ term, commit, stampMs, logTimeMs, sure }: ElectionHint): Uint8Array {
  const bytes = new Uint8Array(hintBytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, marker, true);
  const fields = [term, commit.index, commit.term, stampMs, Math.floor(logTimeMs), Number(sure)];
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
  return { term, commit: { index, term: commitTerm }, stampMs, logTimeMs, sure: sure === 1 };
}

/**
 * Sends the commit index and log time along with each vote request and its answer. Only a leader spreads them
 * otherwise, and an election has none.
 *
 * A hint travels beside the Raft message, because released builds refuse a message with more fields. It states only
 * facts that stay true, so it may be lost, late or repeated.
 */
export class ElectionHints {
  readonly #core: RaftCore;
  readonly #logTime: LogTime;
  readonly #parts: Pick<NodeParts, 'machine' | 'transport' | 'notices'>;

  constructor(core: RaftCore, logTime: LogTime, parts: Pick<NodeParts, 'machine' | 'transport' | 'notices'>) {
    this.#core = core;
    this.#logTime = logTime;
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

  take(hint: ElectionHint): void {
    this.#logTime.reported(hint);
    if (this.#core.learnCommit(hint.commit, hint.term)) this.#parts.notices?.({ type: 'hint', action: 'commit' });
  }

  /** @param lastIndex the end of the receiver's log, which cannot verify a later entry */
  #send(to: NodeId, lastIndex: Index): void {
    const core = this.#core;
    const index = Math.max(core.firstIndex - 1, Math.min(core.commit, lastIndex));
    const commit = { index, term: core.termAt(index)! };
    const time = this.#logTime.report(this.#parts.machine.logTimeMs());
    this.#parts.transport.sendBytes(to, encodeHint({ term: core.term, commit, ...time }));
  }
}
