import { invariant } from '@coterie/errors';
import type { WriteTrace } from '@coterie/kv';
import {
  commandTag,
  encodeSkip,
  getU48,
  isUrgent,
  readdress,
  replicatedLimits,
  requestBytes,
  type WriteRequest,
} from '@coterie/kv/commands';
import type { Call } from './call.js';
import { CommandWindow } from './command-window.js';
import { WindowPacer, type PacedFlight } from './window-pacer.js';

/** The limits of one `submit` batch. The first command always fits. */
const submitBytes = 1024 * 1024;
const submitCommands = 1024;
/** The send windows that may be in flight. A throttled leader can delay each of them by a second. */
const sendWindowsMax = 4;
/** So little is resent without asking whether it was lost. */
const probeBytes = 8 * 1024;

/** A command whose outcome is not known yet. */
export interface InflightCommand {
  bytes: Uint8Array;
  /** Undefined once the call has ended. The command keeps its sequence, so that later ones keep their order. */
  call: Call | undefined;
  /** Whether it was replaced by a no-op. */
  skipped: boolean;
  /** Resent instead of `bytes`. Those still count toward the limits, because a copy may be waiting at the leader. */
  substitute?: Uint8Array;
  readonly trace?: WriteTrace | undefined;
  /** Set by `push`. */
  flight?: PacedFlight | undefined;
}

/**
 * The in-flight commands of one session, with sequences from `lowest` up to but excluding `next`. Those below `unsent`
 * have been submitted at least once.
 */
export class InflightWindow {
  readonly #ring: (InflightCommand | undefined)[] = new Array<InflightCommand | undefined>(
    replicatedLimits.openOperations,
  );
  #lowest = 1;
  #unsent = 1;
  #next = 1;
  #bytes = 0;
  /** No command from this sequence on has a trace. */
  #tracedBelow = 0;
  /** The size of the commands below `unsent`. Each counts once, however often it was submitted. */
  #sentBytes = 0;
  readonly #sentBytesMax: number;
  readonly #pacer: WindowPacer;
  #commands = new CommandWindow();

  /** @param sentBytesMax new commands wait while this many bytes are submitted and unsettled */
  constructor(sentBytesMax = Infinity) {
    this.#sentBytesMax = sentBytesMax;
    this.#pacer = new WindowPacer(sendWindowsMax * sentBytesMax);
  }

  get lowest(): number {
    return this.#lowest;
  }

  get unsent(): number {
    return this.#unsent;
  }

  get next(): number {
    return this.#next;
  }

  get count(): number {
    return this.#next - this.#lowest;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Adapts the window to the cluster's speed. Call it once per sweep. */
  pace(nowMs: number): void {
    this.#pacer.tick(nowMs, this.#bytes);
    if (this.#pacer.isIdle) this.#commands = new CommandWindow();
  }

  /** @see CommandWindow.roundEnd */
  get roundEnd(): number {
    return this.#commands.roundEnd;
  }

  endSlowStart(): void {
    this.#commands.endSlowStart();
    this.#pacer.endSlowStart();
  }

  lost(): void {
    this.#pacer.lost(this.#bytes);
  }

  /** Apply has left the lowest command for a later entry. @returns whether that is the first time */
  postponed(): boolean {
    return this.#commands.postponed(this.#lowest, this.#next);
  }

  /** Whether a request should wait because the commands in flight settle slowly. Urgent ones never do. */
  holdsBack(request: WriteRequest | undefined): boolean {
    if (request === undefined || isUrgent(request)) return false;
    if (!this.#pacer.admits(this.#bytes, requestBytes(request))) return true;
    // An unconditional write removes what it reads, so a burst of them is rarely slow, and only its bytes count.
    const mayBeSlow = request.kind === 'txn' || 'ifRevision' in request || this.roundEnd < Infinity;
    return mayBeSlow && this.count >= this.#commands.size;
  }

  at(sequence: number): InflightCommand {
    const command = this.#ring[sequence % this.#ring.length];
    invariant(command !== undefined && sequence >= this.#lowest && sequence < this.#next, 'the command is open', {
      sequence,
    });
    return command;
  }

  push(command: InflightCommand): void {
    invariant(this.count < this.#ring.length, 'the window has room');
    this.#ring[this.#next % this.#ring.length] = command;
    this.#next++;
    this.#commands.added(this.count);
    if (command.trace !== undefined) this.#tracedBelow = this.#next;
    this.#bytes += command.bytes.length;
    const oldest = this.count > 1 ? this.#ring[this.#lowest % this.#ring.length] : undefined;
    command.flight = this.#pacer.issued(this.#bytes, oldest?.flight);
  }

  /**
   * The first sequence that may not be submitted now. A full send window holds back only new commands: if its contents
   * were lost, nothing but their resend can free it.
   */
  sendLimit(): number {
    return Math.min(this.roundEnd, this.#sentBytes < this.#sentBytesMax ? this.#next : this.#unsent);
  }

  /**
   * The first sequence to resend after a timeout. Bulk data may still be in transit, so only a small last command is
   * sent, which is added if necessary. If earlier ones were lost, apply reports the gap.
   */
  probe(session: number): number {
    if (this.#sentBytes <= probeBytes || this.roundEnd < Infinity) return this.#lowest;
    if (this.at(this.#unsent - 1).bytes.length <= probeBytes) return this.#unsent - 1;
    const fits = this.#sentBytes < this.#sentBytesMax && this.count < this.#ring.length;
    if (!fits || this.#unsent < this.#next) return this.#lowest;
    this.push({ bytes: encodeSkip(session, this.#next, this.#lowest), call: undefined, skipped: true });
    return this.#unsent;
  }

  /** The sendable commands from a sequence on, as many as fit into one batch. */
  batchFrom(first: number): Uint8Array[] {
    const batch: Uint8Array[] = [];
    let bytes = 0;
    const end = this.sendLimit();
    // A window in one message would leave each link idle while the message crosses the next.
    const bytesMax = Math.min(submitBytes, this.#pacer.limitBytes / 4);
    for (let at = first; at < end && batch.length < submitCommands && bytes < bytesMax; at++) {
      const command = this.at(at).substitute ?? this.at(at).bytes;
      batch.push(command);
      bytes += command.length;
    }
    return batch;
  }

  /** The trace of each command of a batch, or undefined if no command in flight is traced. */
  tracesOf(batch: readonly Uint8Array[]): (WriteTrace | null)[] | undefined {
    if (this.#tracedBelow <= this.#lowest) return undefined;
    const traces: (WriteTrace | null)[] = [];
    for (const bytes of batch)
      traces.push(bytes[1] === commandTag.write ? (this.at(getU48(bytes, 8)).trace ?? null) : null);
    return traces;
  }

  /** Gives all commands the id of the session that has opened. None of them was submitted. */
  readdress(session: number): void {
    for (let at = this.#lowest; at < this.#next; at++) readdress(this.at(at).bytes, session, at, this.#lowest);
  }

  /** Removes the lowest command, whose outcome is known. */
  shift(): InflightCommand {
    const command = this.#removeLowest();
    this.#pacer.settled(command.flight!, command.bytes.length, this.#bytes);
    return command;
  }

  #removeLowest(): InflightCommand {
    const command = this.at(this.#lowest);
    this.sentBelow(this.#lowest + 1);
    this.#ring[this.#lowest % this.#ring.length] = undefined;
    this.#lowest++;
    this.#commands.settled(this.#lowest, this.#next);
    this.#bytes -= command.bytes.length;
    this.#sentBytes -= command.bytes.length;
    invariant(this.#lowest < this.#unsent || this.#sentBytes === 0, 'only unsettled commands fill the send window');
    return command;
  }

  /** Records that all commands below this sequence have been submitted. */
  sentBelow(sequence: number): void {
    for (; this.#unsent < sequence; this.#unsent++) this.#sentBytes += this.at(this.#unsent).bytes.length;
  }

  /** Replaces the bytes of a command that has not been submitted. */
  replace(sequence: number, bytes: Uint8Array): void {
    const command = this.at(sequence);
    invariant(sequence >= this.#unsent, 'a submitted command is never changed', { sequence });
    this.#bytes += bytes.length - command.bytes.length;
    command.bytes = bytes;
  }

  /** Removes the commands at the end that were abandoned before they were submitted. */
  dropSkippedTail(): void {
    while (this.#next > this.#unsent && this.at(this.#next - 1).skipped) {
      this.#next--;
      const slot = this.#next % this.#ring.length;
      this.#bytes -= this.#ring[slot]!.bytes.length;
      this.#ring[slot] = undefined;
    }
  }

  /**
   * Empties the window and restarts at sequence 1.
   *
   * @returns its commands, in order
   */
  restart(): InflightCommand[] {
    const commands: InflightCommand[] = [];
    while (this.count > 0) commands.push(this.#removeLowest());
    this.#lowest = 1;
    this.#unsent = 1;
    this.#next = 1;
    this.#tracedBelow = 0;
    this.#commands = new CommandWindow();
    return commands;
  }
}
