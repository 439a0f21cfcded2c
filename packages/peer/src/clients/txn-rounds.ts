import { onlyKey, type Command } from '@coterie/kv/commands';

/** A round ends with the batch that reaches either figure. They are the default size of a log entry. */
export const roundCommands = 128;
const roundBytes = 1 << 20;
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

/** Whether the work of a command can far exceed its size. */
export function readsMuch(command: Command): boolean {
  if (command.kind !== 'write') return false;
  const { request } = command;
  return request.kind === 'txn' || (request.kind === 'delete' && onlyKey(request.range) === undefined);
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
  readonly #applied: () => Promise<unknown> | undefined;
  /** By connection, in the order of their turns. */
  readonly #waiting = new Map<object, Batch[]>();
  #bytes = 0;
  #running = false;

  /** @param applied settles when the commands that were submitted before the call are applied, or lost */
  constructor(applied: () => Promise<unknown> | undefined) {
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
        if ((commands += batch.commands) >= roundCommands || (bytes += batch.bytes) >= roundBytes) break;
      }
      await this.#applied()?.catch(() => undefined);
    }
    this.#running = false;
  }
}
