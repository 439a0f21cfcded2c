import { traceContextOf, type EngineStream, type TraceContext, type TracedCommit, type TracedWrite } from '@coterie/kv';
import { parseJson } from '../options/shapes.js';

/** Asks the leader to trace the command with this session and sequence. */
export type WriteNote = readonly [session: number, sequence: number, context: TraceContext];
/** Announces the context that belongs to a key. */
export type KeyNote = readonly [key: string, context: TraceContext];

/** The trace contexts that members exchange beside their commands. */
export interface TraceNotes {
  readonly writes?: readonly WriteNote[];
  readonly keys?: readonly KeyNote[];
}

/** The first byte of an item with notes. */
export const tracesKind = 3;

/** Keeps an item below the 1 MiB that every transport carries, even with the longest `tracestate`. */
const notesPerItem = 512;
/** Notes that wait for their commands to be forwarded. Further writes go without one. */
const waitingMax = 16_384;
const itemBytesMax = 1 << 20;

/** Sends and receives trace notes. Delivery is best effort: a lost note costs a span, never a write. */
export class TraceChannel {
  /** What this member has timed as the leader. Like the channel, it outlives replicas. */
  readonly commits = new CommitFeed();
  /** Set by the current replica. */
  onNotes: ((notes: Required<TraceNotes>) => void) | undefined;
  readonly #send: (member: number, item: Uint8Array) => void;
  #waiting: WriteNote[] = [];

  constructor(send: (member: number, item: Uint8Array) => void) {
    this.#send = send;
  }

  /** Holds a note until the next commands are forwarded. */
  add(note: WriteNote): void {
    if (this.#waiting.length < waitingMax) this.#waiting.push(note);
  }

  /** Call this before forwarding commands, so that their notes reach the leader first. */
  flush(leader: number): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (let at = 0; at < waiting.length; at += notesPerItem)
      this.send([leader], { writes: waiting.slice(at, at + notesPerItem) });
  }

  send(members: readonly number[], notes: TraceNotes): void {
    const item = Buffer.from(String.fromCharCode(tracesKind) + JSON.stringify(notes));
    for (const member of members) this.#send(member, item);
  }

  /** Ignores anything that is malformed. */
  receive(item: Uint8Array): void {
    if (item.length > itemBytesMax) return;
    const parsed = parseJson(item.subarray(1)) as Partial<Record<keyof TraceNotes, unknown>> | null | undefined;
    if (parsed === undefined) return;
    const writes = tuplesOf(parsed?.writes).flatMap(([session, sequence, given]): WriteNote[] => {
      const context = traceContextOf(given);
      return context && typeof session === 'number' && typeof sequence === 'number'
        ? [[session, sequence, context]]
        : [];
    });
    const keys = tuplesOf(parsed?.keys).flatMap(([key, given]): KeyNote[] => {
      const context = traceContextOf(given);
      return context && typeof key === 'string' ? [[key, context]] : [];
    });
    this.onNotes?.({ writes, keys });
  }
}

function tuplesOf(list: unknown): (readonly unknown[])[] {
  return Array.isArray(list) ? list.filter((each): each is unknown[] => Array.isArray(each)) : [];
}

/** Log entries that wait for the reader. Later ones are dropped. */
const unreadMax = 4_096;

/** Carries the leader's traced writes across the engine boundary, grouped by log entry. It has one reader. */
class CommitFeed implements EngineStream<TracedCommit> {
  #unread: (TracedCommit & { readonly writes: TracedWrite[] })[] = [];
  #wake: (() => void) | undefined;
  #closed = false;

  add(member: string, index: number, write: TracedWrite): void {
    if (this.#closed) return;
    const last = this.#unread.at(-1);
    if (last?.index === index) last.writes.push(write);
    else if (this.#unread.length < unreadMax) this.#unread.push({ member, index, writes: [write] });
    this.#wake?.();
  }

  async next(): Promise<readonly TracedCommit[] | undefined> {
    // An entry is applied synchronously, so all its writes have been added when this resumes.
    if (this.#unread.length === 0 && !this.#closed) await new Promise<void>((resolve) => (this.#wake = resolve));
    const commits = this.#unread;
    this.#unread = [];
    return commits.length === 0 ? undefined : commits;
  }

  close(): void {
    this.#closed = true;
    this.#wake?.();
  }
}
