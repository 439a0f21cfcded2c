import { onlyKey, replicatedLimits, type Command } from '@coterie/kv/commands';
import type { Replica } from '../replica/replica.js';
import { needsOf } from './rights.js';

/** A round ends with the batch that reaches either figure. They are the default size of a log entry. */
export const roundCommands = 128;
const roundBytes = 1 << 20;
/** How many times larger a round is after one during which apply read less than `cheapReplayBytes`. */
const cheapScale = 8;
/** An entry that reaches its limit on scans or lookups counts for more. */
const cheapReplayBytes = replicatedLimits.resultBytes / 4;
/** The most memory of the batches that wait. */
const waitingBytesMax = 32 << 20;

/** Up to {@link roundCommands} commands of one connection. */
export interface Batch {
  /** The first sequence, or 0 without one. */
  readonly sequence: number;
  readonly commands: number;
  readonly bytes: number;
  readonly submit: () => void;
}

/** Whether the work of a command can far exceed its size. A transaction that only changes keys is like plain writes. */
export function readsMuch(command: Command): boolean {
  if (command.kind !== 'write') return false;
  const { request } = command;
  if (request.kind !== 'txn') return request.kind === 'delete' && onlyKey(request.range) === undefined;
  for (const { role, range } of needsOf(request)) if (role === 'read' || onlyKey(range) === undefined) return true;
  return false;
}

/** Resolves when the commands that were submitted before are applied. @returns whether apply read little meanwhile */
export async function endOfRound(replica: Replica | undefined): Promise<boolean> {
  if (replica === undefined) return false;
  const { machine, queue } = replica;
  const before = machine.replayBytes;
  // An empty renewal changes nothing and is never postponed. The member's session takes it across leader changes.
  await queue.write({ kind: 'renewLeases', leases: [] });
  return machine.replayBytes - before < cheapReplayBytes;
}

export const firstSequence = (commands: readonly Command[]): number =>
  commands.find((command) => 'sequence' in command)?.sequence ?? 0;

/**
 * Lets one account put transactions into the log only as fast as they are applied.
 *
 * Apply bounds the work of an entry, but the size of a transaction says nothing about its work. Without rounds, a few
 * kilobytes could queue minutes of reads on every member, ahead of all other writes and lease renewals.
 */
export class TxnRounds {
  readonly #applied: () => Promise<boolean>;
  /** By connection, in the order of their turns. */
  readonly #waiting = new Map<object, Batch[]>();
  #bytes = 0;
  #running = false;
  #scale = 1;

  /** @param applied see {@link endOfRound} */
  constructor(applied: () => Promise<boolean>) {
    this.#applied = applied;
  }

  /** Whether commands of this connection wait. Its later commands must then wait too, whatever their kind. */
  holds(connection: object): boolean {
    return this.#waiting.has(connection);
  }

  /** @returns false if there is no room */
  add(connection: object, batch: Batch): boolean {
    const batches = this.#waiting.get(connection) ?? [];
    // A resend repeats all that waits.
    if (batch.sequence > 0 && batch.sequence <= (batches.at(-1)?.sequence ?? 0))
      for (const { bytes } of batches.splice(0)) this.#bytes -= bytes;
    if (this.#bytes + batch.bytes > waitingBytesMax) {
      if (batches.length === 0) this.#waiting.delete(connection);
      return false;
    }
    this.#bytes += batch.bytes;
    batches.push(batch);
    this.#waiting.set(connection, batches);
    if (!this.#running) void this.#run();
    return true;
  }

  async #run(): Promise<void> {
    this.#running = true;
    while (this.#waiting.size > 0) {
      let [commands, bytes] = [0, 0];
      for (const [connection, batches] of this.#waiting) {
        const batch = batches.shift()!;
        this.#waiting.delete(connection);
        if (batches.length > 0) this.#waiting.set(connection, batches);
        this.#bytes -= batch.bytes;
        batch.submit();
        commands += batch.commands;
        bytes += batch.bytes;
        if (commands >= roundCommands * this.#scale || bytes >= roundBytes * this.#scale) break;
      }
      this.#scale = (await this.#applied().catch(() => false)) ? cheapScale : 1;
    }
    this.#running = false;
  }
}
