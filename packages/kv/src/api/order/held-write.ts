import type { WriteRequest, WriteResult } from '../../command/operation.js';
import type { CallControl } from '../../engine/engine.js';
import { deadline, throwIfAborted } from '../options/call-control.js';
import { notSent } from '../outcome.js';
import type { Pacer } from '../runtime/pacing.js';
import type { Call } from './line.js';
import type { Probe, Waiter, Waits } from './waits.js';

/** What the held writes of a handle share. */
export interface Holder {
  readonly pacer: Pacer;
  readonly waits: Waits;
  readonly probe: Probe;
  /** Starts a write that waits no longer. It never throws. */
  send(write: HeldWrite, control: CallControl): void;
  /** Removes a write that will not be sent. */
  drop(write: HeldWrite): void;
}

/** A write that waits for its turn. A burst can hold many, and one object takes far less memory than async calls. */
export class HeldWrite implements Waiter {
  /** Its place in a `LinkedList`. */
  list: object | undefined;
  previous: HeldWrite | undefined;
  next: HeldWrite | undefined;
  probing: Promise<unknown> | undefined;
  unlisten: (() => void) | undefined;
  stopTimer: (() => void) | undefined;
  readonly #holder: Holder;
  readonly #control: CallControl;
  readonly #left: (() => CallControl) | undefined;
  #isWaiting = true;

  constructor(
    holder: Holder,
    readonly call: Call,
    readonly request: WriteRequest,
    control: CallControl,
    readonly resolve: (result: WriteResult) => void,
    readonly reject: (error: unknown) => void,
  ) {
    this.#holder = holder;
    this.#control = control;
    this.#left = control.timeoutMs === undefined ? undefined : deadline(control, holder.pacer);
  }

  get probe(): Probe {
    return this.#holder.probe;
  }

  /** Sends the write in its turn, unless it is given up before. */
  wait(): void {
    this.call.onTurn = this.#takeTurn.bind(this);
    this.#holder.waits.begin(this, this.#control);
    this.checkSignal();
  }

  checkSignal(): void {
    try {
      throwIfAborted(this.#control.signal);
    } catch (error) {
      this.fail(error);
    }
  }

  fail(error: unknown): void {
    if (!this.#isWaiting) return;
    this.#stopWaiting();
    this.#holder.drop(this);
    this.reject(notSent(error));
  }

  send(): void {
    if (!this.#isWaiting) return;
    let control: CallControl;
    try {
      control = (this.#left ?? deadline(this.#control, this.#holder.pacer))();
    } catch (error) {
      this.fail(error);
      return;
    }
    this.#stopWaiting();
    this.#holder.send(this, control);
  }

  #takeTurn(): void {
    this.call.onTurn = undefined;
    void this.#sendSoon();
  }

  async #sendSoon(): Promise<void> {
    // In an outage, the write's own request would start a second timeout.
    await this.probing;
    this.#holder.waits.end(this);
    // Each held write wakes the next, so a long line would start in one event-loop iteration.
    await this.#holder.pacer.pause();
    this.send();
  }

  #stopWaiting(): void {
    this.#isWaiting = false;
    this.call.onTurn = undefined;
    this.#holder.waits.end(this);
  }
}
