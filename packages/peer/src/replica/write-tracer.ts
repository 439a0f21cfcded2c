import { traceContextOf, type TraceContext, type WriteTrace } from '@coterie/kv';
import { commandTag, decodeCommand, getU48 } from '@coterie/kv/commands';
import type { MvccStateMachine } from '@coterie/mvcc';
import type { Clock, RaftNode, WallClock } from '@coterie/raft';
import type { KeptOutcome, SessionListener } from '@coterie/session';
import type { Identity } from '../data-dir/identity.js';
import type { KeyNote, TraceChannel, WriteNote } from '../network/trace-channel.js';

/** Traced writes in progress on a leader. Further ones get no span there. */
const pendingMax = 16_384;
/** Handed-over contexts: as many as calls may wait for a singleton service. The oldest is dropped first. */
const handoversMax = 10_000;
const handoverKeyLengthMax = 2_048;

interface TracerParts {
  readonly channel: TraceChannel;
  readonly identity: Identity;
  readonly node: RaftNode;
  readonly machine: MvccStateMachine;
  readonly clock: Clock;
  readonly wall: WallClock;
}

interface Pending {
  readonly parent: TraceContext;
  readonly startMs: number;
  /** On the monotonic clock. */
  readonly sinceMs: number;
}

/**
 * Follows traced writes from this member to the leader, and times them there.
 *
 * A write is identified by its session and sequence, so its context can travel beside the command. The tracer only
 * observes: Raft, the log and apply never see a context.
 */
export class WriteTracer implements SessionListener {
  readonly #parts: TracerParts;
  /** By session and sequence. */
  readonly #pending = new Map<number, Map<number, Pending>>();
  #pendingCount = 0;
  readonly #handovers = new Map<string, TraceContext>();

  constructor(parts: TracerParts) {
    this.#parts = parts;
    parts.machine.listen(this);
    parts.channel.onNotes = ({ writes, keys }) => {
      if (parts.node.leader === parts.identity.memberId) for (const note of writes) this.#begin(note);
      for (const note of keys) this.#keep(note);
    };
  }

  /**
   * Call this when the node has accepted commands.
   *
   * @param traces a {@link WriteTrace} for each traced command. A remote client may have sent anything.
   */
  submitted(commands: readonly Uint8Array[], traces: unknown): void {
    if (!Array.isArray(traces)) return;
    const { node, identity, channel } = this.#parts;
    for (const [at, command] of commands.entries()) {
      const trace = traces[at] as WriteTrace | null | undefined;
      if (command[1] !== commandTag.write) continue;
      const handover = traceContextOf(trace?.handover);
      if (handover !== undefined) this.#announce(command, handover);
      const context = traceContextOf(trace?.write);
      if (context === undefined) continue;
      const note: WriteNote = [getU48(command, 2), getU48(command, 8), context];
      if (node.leader === identity.memberId) this.#begin(note);
      else channel.add(note);
    }
  }

  /** The context that a caller handed over with this key. */
  handoverOf(key: string): TraceContext | undefined {
    return this.#handovers.get(key);
  }

  settled(session: number, sequence: number, outcome: KeptOutcome): void {
    if (this.#pendingCount === 0) return;
    const ofSession = this.#pending.get(session);
    const pending = ofSession?.get(sequence);
    if (ofSession === undefined || pending === undefined) return;
    ofSession.delete(sequence);
    this.#pendingCount--;
    const { channel, identity, machine, clock } = this.#parts;
    const { parent, startMs, sinceMs } = pending;
    const refusal = typeof outcome === 'object' && outcome.kind === 'refused' ? { refused: outcome.code } : {};
    const write = { parent, startMs, durationMs: clock.now() - sinceMs, ...refusal };
    channel.commits.add(identity.name, machine.applied().index, write);
  }

  ended(session: number): void {
    this.#pendingCount -= this.#pending.get(session)?.size ?? 0;
    this.#pending.delete(session);
  }

  /** A snapshot hides which writes have settled. */
  rebound(): void {
    this.#pending.clear();
    this.#pendingCount = 0;
  }

  opened(): void {}

  gap(): void {}

  /** Every write that is accepted here is removed again: it settles, or its session ends. */
  #begin([session, sequence, parent]: WriteNote): void {
    const { machine, wall, clock } = this.#parts;
    const { sessions } = machine;
    if (this.#pendingCount >= pendingMax || !sessions.has(session) || sequence <= sessions.lastSequence(session))
      return;
    const ofSession = this.#pending.get(session) ?? new Map<number, Pending>();
    // A resend keeps the time of the first arrival.
    if (ofSession.has(sequence)) return;
    this.#pending.set(session, ofSession.set(sequence, { parent, startMs: wall.wallMs(), sinceMs: clock.now() }));
    this.#pendingCount++;
  }

  /** The reader of the key may be any member, or a client of any member. */
  #announce(bytes: Uint8Array, context: TraceContext): void {
    const command = decodeCommand(bytes);
    if (command.kind !== 'write' || command.request.kind !== 'put') return;
    const note: KeyNote = [command.request.key, context];
    if (!this.#keep(note)) return;
    const { node, identity, channel } = this.#parts;
    const { voters, learners } = node.status().conf;
    const others = [...voters, ...learners].filter((member) => member !== identity.memberId);
    channel.send(others, { keys: [note] });
  }

  #keep([key, context]: KeyNote): boolean {
    if (key.length > handoverKeyLengthMax) return false;
    this.#handovers.set(key, context);
    if (this.#handovers.size > handoversMax) this.#handovers.delete(this.#handovers.keys().next().value!);
    return true;
  }
}
