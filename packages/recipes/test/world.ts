import { setImmediate as turn } from 'node:timers/promises';
import { CoterieError } from '@coterie/errors';
import {
  createKv,
  KvLifecycle,
  type CallControl,
  type Kv,
  type KvClock,
  type KvEngine,
  type RawBatch,
} from '@coterie/kv';
import type { WriteRequest, WriteResult } from '@coterie/kv/commands';
import { ModelEngine } from '@coterie/kv/testing';
import type { RecipeClock } from '../src/index.js';

interface Timer {
  readonly fn: () => void;
  readonly everyMs: number;
  dueMs: number;
}

/** Time that only goes on when it is told to. Each process has one of its own, which may stand still. */
class Clock implements KvClock, RecipeClock {
  ms = 1_000;
  wallMs = 1_700_000_000_000;
  readonly timers = new Set<Timer>();

  now(): number {
    return this.ms;
  }
  wallNow(): number {
    return this.wallMs;
  }
  setInterval(fn: () => void, ms: number): unknown {
    const everyMs = Math.max(1, ms);
    const timer = { fn, everyMs, dueMs: this.ms + everyMs };
    this.timers.add(timer);
    return timer;
  }
  clearInterval(handle: unknown): void {
    this.timers.delete(handle as Timer);
  }
  fire(): void {
    for (const timer of [...this.timers]) {
      if (timer.dueMs > this.ms || !this.timers.has(timer)) continue;
      timer.dueMs = this.ms + timer.everyMs;
      timer.fn();
    }
  }
}

/**
 * What becomes of a write: applied and answered, applied with the answer lost, applied with the answer held back until
 * the process is not cut off any more, or lost on its way.
 */
export type Fate = 'answered' | 'answer-lost' | 'answer-late' | 'lost';

/** A process of an application on a store that it shares with others. */
export class Process {
  readonly clock = new Clock();
  readonly kv: Kv;
  readonly lifecycle = new KvLifecycle();
  /** Of the next writes. */
  readonly fates: Fate[] = [];
  /** While it is set nothing gets through, neither writes nor what is watched, and nothing fails. */
  cut = false;
  /** Whatever is watched ends at its next change. */
  watchesEnd = false;
  /** So many times yet a watch breaks at its next change. */
  watchesBreak = 0;
  /** Changes that come together come as one, with the last of each key alone. */
  watchesMerge = false;
  /** Turns of the event loop that the answer to the next write takes longer than what is watched. */
  nextAnswerTurns = 0;
  /** Turns of the event loop that each of the next ranges takes. A real engine answers reads in any order. */
  readonly rangeTurns: number[] = [];
  writes = 0;
  watchBatches = 0;
  openWatches = 0;
  watchesOpened = 0;
  /** Its timers do not fire: the event loop is blocked, or the process was stopped. */
  blocked = false;

  constructor(world: World, name: string) {
    const { engine } = world;
    const write = async (request: WriteRequest, control: CallControl): Promise<WriteResult> => {
      this.writes++;
      await this.#connected(control);
      const fate = this.fates.shift() ?? 'answered';
      if (fate === 'lost') throw lostAnswer();
      const turns = this.nextAnswerTurns;
      this.nextAnswerTurns = 0;
      const result = await engine.write(request, control);
      for (let i = 0; i < turns; i++) await turn();
      if (fate === 'answer-lost') throw lostAnswer();
      if (fate === 'answer-late') this.cut = true;
      await this.#connected(control);
      return result;
    };
    // An engine of its own: what processes share is the store and not their memory.
    const own: KvEngine = {
      write,
      get: (...args) => engine.get(...args),
      range: (...args) => {
        const turns = this.rangeTurns.shift();
        return turns === undefined ? engine.range(...args) : afterTurns(turns).then(() => engine.range(...args));
      },
      lease: (...args) => engine.lease(...args),
      leases: () => engine.leases(null),
      iterate: (...args) => engine.iterate(...args),
      watch: (request) => {
        const stream = engine.watch(request);
        this.openWatches++;
        this.watchesOpened++;
        const next = async () => {
          const page = await stream.next();
          while (this.cut) await turn();
          if (this.watchesEnd) return undefined;
          if (this.watchesBreak > 0) {
            this.watchesBreak--;
            throw new CoterieError('ERR_OVERLOADED', { message: 'the watch is broken' });
          }
          this.watchBatches += page?.filter(({ kind }) => kind === 'change').length ?? 0;
          return this.watchesMerge && page !== undefined ? merged(page) : page;
        };
        const close = () => {
          this.openWatches--;
          stream.close();
        };
        return { next, close };
      },
    };
    const recipeClock = world.timesRecipes ? this.clock : undefined;
    this.kv = createKv(own, { lifecycle: this.lifecycle, clock: this.clock, recipeClock, member: name });
  }

  async #connected({ signal, timeoutMs }: CallControl): Promise<void> {
    const sinceMs = this.clock.ms;
    while (this.cut) {
      if (signal?.aborted === true) throw new CoterieError('ERR_ABORTED', { message: 'aborted', outcome: 'unknown' });
      if (timeoutMs !== undefined && timeoutMs > 0 && this.clock.ms - sinceMs >= timeoutMs) throw lostAnswer();
      await turn();
    }
  }

  /** Ends without a word: the process was killed, or its machine is cut off for good. */
  kill(): void {
    this.cut = this.blocked = true;
  }

  /** As a store that closes: handlers first, then the end. */
  async close(): Promise<void> {
    await this.lifecycle.runHandlers((error) => {
      throw error;
    });
    this.lifecycle.close();
  }
}

/** A page whose changes are one: what happened between them is not told. */
function merged(page: readonly RawBatch[]): readonly RawBatch[] {
  const changes = page.flatMap((batch) => (batch.kind === 'change' ? [batch] : []));
  const last = changes.at(-1);
  if (last === undefined) return page;
  const events = new Map<string, (typeof last.events)[number]>();
  for (const event of changes.flatMap((batch) => batch.events)) {
    const key = event.type === 'put' ? event.entry.key : event.key;
    events.delete(key);
    events.set(key, event);
  }
  return [...page.filter(({ kind }) => kind !== 'change'), { ...last, events: [...events.values()] }];
}

async function afterTurns(turns: number): Promise<void> {
  for (let i = 0; i < turns; i++) await turn();
}

function lostAnswer(): CoterieError {
  return new CoterieError('ERR_TIMEOUT', { message: 'no answer', outcome: 'unknown' });
}

/** A store in memory with as many processes as a test wants, in time of its own. */
export class World {
  readonly #clock = new Clock();
  readonly engine = new ModelEngine({ clock: this.#clock });
  readonly #processes: Process[] = [];
  /** Whether recipes use their process's clock without being given it. */
  readonly timesRecipes: boolean;

  constructor({ timesRecipes = false } = {}) {
    this.timesRecipes = timesRecipes;
  }

  process(name: string): Process {
    const process = new Process(this, name);
    process.clock.ms = this.#clock.ms;
    process.clock.wallMs = this.#clock.wallMs;
    this.#processes.push(process);
    return process;
  }

  /** Lets what can happen without time happen. */
  async settle(): Promise<void> {
    for (let i = 0; i < 12; i++) await turn();
  }

  /** Time goes on for all; a blocked process finds out later. */
  async pass(ms: number, stepMs = 50): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      for (const clock of [this.#clock, ...this.#processes.map((process) => process.clock)]) {
        clock.ms += stepMs;
        clock.wallMs += stepMs;
      }
      this.#clock.fire();
      for (const { blocked, clock } of this.#processes) if (!blocked) clock.fire();
      await turn();
      await turn();
    }
    await this.settle();
  }

  /** Sets the calendar of all, and of who comes later. */
  setCalendar(wallMs: number): void {
    for (const clock of [this.#clock, ...this.#processes.map((process) => process.clock)]) clock.wallMs = wallMs;
  }

  /** Resolves when the calendar has come to a moment. */
  async until(wallMs: number): Promise<void> {
    while (this.#clock.wallMs < wallMs) await turn();
  }

  /** Keys that recipes have in the store. */
  async keys(): Promise<string[]> {
    const { entries } = await createKv(this.engine).range({ prefix: '~recipes/' }, { keysOnly: true });
    return entries.map(({ key }) => key);
  }
}

export function threeProcesses(options?: { timesRecipes?: boolean }) {
  const world = new World(options);
  return { world, a: world.process('a'), b: world.process('b'), c: world.process('c') };
}

/** What a call rejects with. */
export async function failure(promise: PromiseLike<unknown>): Promise<CoterieError> {
  return promise.then(
    () => {
      throw new Error('should reject');
    },
    (error: unknown) => error as CoterieError,
  );
}
