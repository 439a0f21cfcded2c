import { SeededRandom } from '@coterie/raft/testing';
import { type DiskStrike, MemoryDisk, SimulatedStop } from '@coterie/wal/testing';
import { ModelOrderedStores } from '@coterie/store/testing';
import type { OrderedStores } from '@coterie/store';
import { Schedule, settled } from '../../../store/test/fixture.js';

export type Loss = 'power' | 'process';
export type Moment = 'before' | 'middle' | 'after';

/** When and how a process crashes. Disk calls are counted from the moment the crash is scheduled. */
export interface Crash {
  readonly call: number;
  readonly when: Moment;
  readonly loss: Loss;
}

/** Thrown to callers that wait for a crashed process. */
export class Died extends Error {
  override readonly name = 'Died';
}

/** A disk, a model of LevelDB and their pending operations. It outlives the processes that run on it. */
export class Hardware {
  readonly schedule: Schedule;
  readonly disk: MemoryDisk;
  readonly ordered: ModelOrderedStores;
  /** Calls of either port. */
  calls = 0;
  #life = 0;
  #strike: { readonly at: number; readonly what: DiskStrike } | undefined;
  #stallAt = 0;
  #due = 0;
  /** Stalled work, which runs only when nothing else is pending. */
  #stalled: (() => void) | undefined;

  /** @param order decides what happens first. @param chance decides what a crash leaves */
  constructor(order: number, chance: number) {
    this.schedule = new Schedule(new SeededRandom(order));
    const random = new SeededRandom(chance);
    this.disk = new MemoryDisk({ random, schedule: (_, fn) => this.add(fn), ignoreCase: true });
    this.ordered = new ModelOrderedStores(this.add, random);
    this.disk.saboteur = () => this.#called();
    this.ordered.saboteur = () => this.#called();
    this.#survives = () => random.nextInt(2) === 0;
  }

  readonly #survives: () => boolean;

  /** The next process; whatever an earlier one still does has no effect. */
  boot(): Life {
    return new Life(this, ++this.#life, () => this.#life);
  }

  crashAt({ call, when, loss }: Crash): void {
    this.strikeAt(call, { kind: 'stop', when, struck: () => this.strike(loss) });
  }

  /** Injects one fault into the given call, counted from now. */
  strikeAt(call: number, what: DiskStrike): void {
    this.#strike = { at: this.calls + call, what };
  }

  /** Cancels the faults that have not occurred yet. */
  spare(): void {
    this.#strike = undefined;
    this.#stallAt = 0;
  }

  /** Delays the given completion, counted from now, until all other work is done. */
  stall(completion: number): void {
    this.#stallAt = this.#due + completion;
  }

  readonly add = (fn: () => void): void => {
    if (++this.#due === this.#stallAt) this.#stalled = fn;
    else this.schedule.add(fn);
  };

  /** Runs one pending operation. @returns false if there was none */
  step(): boolean {
    if (this.schedule.step()) return true;
    const stalled = this.#stalled;
    this.#stalled = undefined;
    stalled?.();
    return stalled !== undefined;
  }

  get completions(): number {
    return this.#due;
  }

  strike(loss: Loss): void {
    this.spare();
    this.#life++;
    this.#stalled = undefined;
    this.schedule.forget();
    if (loss === 'power') {
      this.disk.crash();
      this.ordered.crash(this.#survives);
    } else {
      this.disk.kill();
      this.ordered.kill();
    }
  }

  #called(): DiskStrike | undefined {
    this.calls++;
    const strike = this.#strike;
    if (strike === undefined || this.calls < strike.at) return undefined;
    this.#strike = undefined;
    return strike.what;
  }
}

/** The ports of one process. After its death none of them does anything. */
export class Life {
  readonly #hardware: Hardware;
  readonly #number: number;
  readonly #current: () => number;
  readonly files: MemoryDisk['files'];
  readonly background: MemoryDisk['background'];
  readonly ordered: OrderedStores;

  constructor(hardware: Hardware, number: number, current: () => number) {
    this.#hardware = hardware;
    this.#number = number;
    this.#current = current;
    this.files = this.#whileAlive(hardware.disk.files);
    this.background = this.#whileAlive(hardware.disk.background);
    this.ordered = this.#whileAlive<OrderedStores>(hardware.ordered);
  }

  get dead(): boolean {
    return this.#current() !== this.#number;
  }

  readonly defer = (fn: () => void): void => {
    if (this.dead) return;
    this.#hardware.add(() => {
      if (!this.dead) fn();
    });
  };

  /** Goes on until a promise settles. @throws Died */
  async until<T>(promise: Promise<T>): Promise<T> {
    let done = false;
    promise.then(
      () => (done = true),
      () => (done = true),
    );
    for (;;) {
      await settled();
      if (this.dead) throw new Died('the process is gone');
      if (done) return promise;
      if (this.step()) continue;
      // A read from memory can take more microtasks than `settled` waits for.
      await new Promise((resolve) => setImmediate(resolve));
      if (!done && !this.dead && !this.step()) throw new Error('nothing is due and the promise is pending');
    }
  }

  /** Goes on until nothing is due. @throws Died */
  async drain(): Promise<void> {
    do {
      await settled();
      if (this.dead) throw new Died('the process is gone');
    } while (this.step());
  }

  /** Runs one pending operation. @throws Died */
  step(): boolean {
    try {
      return this.#hardware.step();
    } catch (error) {
      if (this.dead) throw new Died('the process is gone', { cause: error });
      throw error;
    }
  }

  #whileAlive<T extends object>(port: T): T {
    return new Proxy(port, {
      get: (target, name) => {
        const member: unknown = Reflect.get(target, name);
        if (typeof member !== 'function') return member;
        return (...args: unknown[]): unknown => {
          if (this.dead) throw new SimulatedStop('the process is gone');
          return (member as (...given: unknown[]) => unknown).apply(target, args);
        };
      },
    });
  }
}
