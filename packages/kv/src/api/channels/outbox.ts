import type { CoterieError } from '@coterie/errors';
import type { ChannelConnection } from '../../channels/connection.js';
import { channelLimits } from '../../channels/limits.js';
import { recordBytes, type ChannelRecord } from '../../channels/records.js';
import { errorsFor, type PendingCall } from './pending-calls.js';

/** What a call counts for beside its record, so that the limit also bounds the number of tiny messages. */
const callBytes = 256;

/** The calls of one handle, in call order, until its hub has accepted their records. */
export class Outbox {
  /** How many records have been accepted. */
  acceptedCount = 0;
  readonly #unsent = new Set<PendingCall>();
  /** The sent calls from `#answered` on await their answer. A connection limits their number. */
  #sent: PendingCall[] = [];
  #answered = 0;
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#bytes === 0;
  }

  /** Whether there is a record to send. */
  get hasUnsent(): boolean {
    return this.#unsent.size > 0;
  }

  fits(record: ChannelRecord): boolean {
    return this.#bytes + recordBytes(record) <= channelLimits.unsentMessageBytes;
  }

  add(call: PendingCall): void {
    this.#unsent.add(call);
    this.#bytes += callBytes + recordBytes(call.record);
  }

  /** Removes a call, unless it has been sent. */
  withdraw(call: PendingCall): void {
    if (!call.isSent && this.#unsent.delete(call)) this.#release(call);
  }

  *[Symbol.iterator](): Generator<PendingCall> {
    yield* this.#sent.slice(this.#answered);
    yield* this.#unsent;
  }

  /** Sends as much as the connection takes. Calls that listeners make meanwhile wait for the next time. */
  sendTo(connection: ChannelConnection): void {
    let left = this.#unsent.size;
    for (const call of this.#unsent) {
      if (left-- === 0) break;
      // First, because a direct connection answers at once.
      call.isSent = true;
      this.#sent.push(call);
      if (!connection.send(call.record)) {
        call.isSent = false;
        this.#sent.pop();
        break;
      }
      this.#unsent.delete(call);
    }
    connection.flush();
  }

  /** Settles the oldest sent call. A subscription starts only with its confirmation. */
  accepted(refusal: CoterieError | undefined): void {
    const call = this.#sent[this.#answered++]!;
    if (2 * this.#answered >= this.#sent.length) {
      this.#sent = this.#sent.slice(this.#answered);
      this.#answered = 0;
    }
    this.acceptedCount++;
    this.#release(call);
    if (call.isPublish || call.record.number === 0) call.settle(refusal);
  }

  /** Fails the sent messages. Drops the records of subscriptions, because a new connection repeats them all. */
  disconnected(reason: CoterieError): void {
    const errorOf = errorsFor(reason);
    for (const call of this) {
      if (call.isPublish && !call.isSent) continue;
      this.#unsent.delete(call);
      this.#release(call);
      if (call.isPublish || call.record.number === 0) call.settle(errorOf(call));
    }
    this.#sent = [];
    this.#answered = 0;
  }

  /** Puts these calls before the others. */
  prepend(calls: readonly PendingCall[]): void {
    const others = [...this.#unsent];
    this.#unsent.clear();
    for (const call of calls) this.add(call);
    for (const call of others) this.#unsent.add(call);
  }

  #release({ record }: PendingCall): void {
    this.#bytes -= callBytes + recordBytes(record);
  }
}
