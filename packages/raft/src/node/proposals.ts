import type { CommandFilter } from '../ports/command-filter.js';
import { batchHeadBytes, commandOverheadBytes } from './entry-batch.js';

/** How many commands and bytes one entry may hold. */
export interface BatchLimits {
  readonly entryBytes: number;
  readonly entryCommands: number;
}

/**
 * Bytes of commands in one forwarded list. On a slow link, the leader replicates one while the next arrives.
 *
 * The entry limits do not apply here. Small ones would split an iteration into one frame per entry and overflow the
 * link. Dropped commands wait for their session to resend them, so only a few would pass per election timeout.
 */
const forwardedBytesMax = 64 * 1024;

/**
 * Local and forwarded commands that wait for the end of the event-loop iteration, in order of arrival.
 *
 * The queue is bounded by bytes. Refused commands are resent later by their session, which keeps their order.
 */
export class ProposalQueue {
  readonly #limits: BatchLimits;
  readonly #bytesMax: number;
  #commands: Uint8Array[] = [];
  /** The tick in which each command arrived. */
  #arrivals: number[] = [];
  #tick = 0;
  #head = 0;
  #bytes = 0;

  constructor(limits: BatchLimits, bytesMax: number) {
    this.#limits = limits;
    this.#bytesMax = bytesMax;
  }

  get length(): number {
    return this.#commands.length - this.#head;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get full(): boolean {
    return this.#bytes >= this.#bytesMax;
  }

  /** How long the oldest command has been queued; 0 when nothing waits. */
  get waitedTicks(): number {
    return this.#tick - (this.#arrivals[this.#head] ?? this.#tick);
  }

  tick(): void {
    this.#tick++;
  }

  /** @returns true if all were queued or are duplicates, false if none was queued */
  push(commands: readonly Uint8Array[], filter?: CommandFilter): boolean {
    if (this.full) return false;
    const first = this.#commands.length;
    let skipped = false;
    for (const command of commands) {
      if (filter?.take(command) === false) {
        skipped = true;
        continue;
      }
      this.#commands.push(command);
      this.#arrivals.push(this.#tick);
      this.#bytes += command.length + commandOverheadBytes;
    }
    // A view would retain the whole frame, including the skipped commands, which are not counted here.
    if (skipped)
      for (let at = first; at < this.#commands.length; at++) this.#commands[at] = this.#commands[at]!.slice();
    return true;
  }

  /** An upper bound on the size of the next batch, or 0 if the queue is empty. */
  get nextBytes(): number {
    const head = this.#commands[this.#head];
    if (head === undefined) return 0;
    return (
      batchHeadBytes + Math.min(this.#bytes, Math.max(this.#limits.entryBytes, head.length + commandOverheadBytes))
    );
  }

  /** The next commands within the limits of an entry; one always fits. Empty when nothing waits. */
  takeEntry(filter?: CommandFilter, bytesMax = Infinity): Uint8Array[] {
    const { entryBytes, entryCommands } = this.#limits;
    return this.#take({ entryBytes: Math.min(entryBytes, bytesMax), entryCommands }, filter);
  }

  /**
   * Moves the commands of the sources that have least in the queue to its front, up to `bytesMax` in all.
   *
   * @returns their size
   */
  preferSmall(filter: CommandFilter | undefined, bytesMax: number): number {
    const queued = this.#commands.slice(this.#head).map((command, at) => {
      return { command, tick: this.#arrivals[this.#head + at]!, source: filter?.sourceOf?.(command) };
    });
    const sizes = new Map<number | undefined, number>();
    for (const { command, source } of queued)
      if (source !== undefined) sizes.set(source, (sizes.get(source) ?? 0) + command.length + commandOverheadBytes);
    let bytes = 0;
    for (const [source, size] of [...sizes].sort((a, b) => a[1] - b[1])) {
      if (bytes + size <= bytesMax) bytes += size;
      else sizes.delete(source);
    }
    queued.sort((a, b) => Number(sizes.has(b.source)) - Number(sizes.has(a.source)));
    this.#commands = queued.map(({ command }) => command);
    this.#arrivals = queued.map(({ tick }) => tick);
    this.#head = 0;
    return bytes;
  }

  /** The next commands that go to the leader in one frame; one always fits. Empty when nothing waits. */
  takeForwarded(): Uint8Array[] {
    return this.#take({ entryBytes: forwardedBytesMax, entryCommands: Infinity });
  }

  #take({ entryBytes, entryCommands }: BatchLimits, filter?: CommandFilter): Uint8Array[] {
    const batch: Uint8Array[] = [];
    let bytes = 0;
    let hasOncePerEntry = false;
    while (this.#head < this.#commands.length && batch.length < entryCommands) {
      const command = this.#commands[this.#head]!;
      const cost = command.length + commandOverheadBytes;
      if (batch.length > 0 && (bytes + cost > entryBytes || filter?.startsEntry?.(command) === true)) break;
      if (filter?.oncePerEntry?.(command) === true) {
        if (hasOncePerEntry) break;
        hasOncePerEntry = true;
      }
      batch.push(command);
      bytes += cost;
      this.#head++;
    }
    this.#bytes -= bytes;
    // A throttled queue may not be empty for minutes, and must not keep the commands that have left it.
    if (this.#head >= this.length) {
      this.#commands = this.#commands.slice(this.#head);
      this.#arrivals = this.#arrivals.slice(this.#head);
      this.#head = 0;
    }
    return batch;
  }

  clear(): void {
    this.#commands = [];
    this.#arrivals = [];
    this.#head = 0;
    this.#bytes = 0;
  }
}
