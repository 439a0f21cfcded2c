import type { Peer } from 'coterie';
import { sleep } from './cluster.js';
import { show, type Recording } from './recording.js';

/** Outlasts a gap, but not an outage. */
export const session = { ttlMs: 6_000 };

/** What a process does with a recipe or an adapter. */
export interface Usage {
  /** One caller's request. `id` is unique, and `at` is its position among the concurrent callers. */
  call(id: string, at: number): unknown;
  /** What `b` does while `a` has its fault. */
  change?(): unknown;
  /** Read after each phase in which the process is connected. */
  state?(): unknown;
  /** What the `onClose` hooks do if there is a quorum. Default: `call`. */
  hook?(name: string): unknown;
  /** How long the background work of a phase can take. Default 300 ms. */
  readonly settleMs?: number;
}

/** Scenarios by title, which begins with the export that it covers. Each starts in process `a`, and then in `b`. */
export type Scenarios = Readonly<Record<string, (app: App) => Usage | Promise<Usage>>>;

/** Sequences of calls without a fault, for the methods, options and refusals that a scenario leaves out. */
export type Tours = Readonly<Record<string, (a: App, b: App, leader: Peer) => Promise<void>>>;

export const aborted = (signal: AbortSignal) =>
  new Promise((resolve) => (signal.aborted ? resolve(undefined) : signal.addEventListener('abort', resolve)));

export function fail(): never {
  throw new Error('bug');
}

/** One process of an application. */
export class App {
  readonly name: string;
  readonly #recipes: { close(): unknown }[] = [];
  /** What the observers and handlers have received in this phase. */
  readonly #received = new Map<string, { texts: string[]; atMs: number }>();
  #phaseMs = performance.now();
  #steps = 0;

  constructor(
    readonly kv: Peer,
    readonly recording: Recording,
  ) {
    this.name = kv.name;
  }

  /** Adds a recipe to those that {@link closeRecipes} closes. */
  own<T extends { close(): unknown }>(recipe: T): T {
    this.#recipes.push(recipe);
    return recipe;
  }

  async closeRecipes(): Promise<void> {
    for (const recipe of this.#recipes.splice(0).reverse())
      await this.recording.calls(`${this.name} closes a recipe`, () => recipe.close());
  }

  /** Records the order of hooks and of long-running work. */
  event(text: string): void {
    this.recording.note(`order in ${this.name}`, text);
  }

  /** Work that runs until its signal aborts, and then needs a moment to end. */
  async work(signal: AbortSignal): Promise<void> {
    this.event('work starts');
    await aborted(signal);
    this.recording.note(`signal in ${this.name}`, show(signal.reason));
    await sleep(30);
    this.event('work ends');
  }

  /** Records a delivery to a handler. */
  receive(name: string, value: unknown): void {
    const texts = this.#received.get(name)?.texts ?? [];
    texts.push(show(value));
    this.#received.set(name, { texts, atMs: performance.now() });
  }

  /** Records how background work ends, if it does. */
  background(name: string, work: Promise<unknown>): void {
    const note = (end: unknown) => this.recording.note(`end of ${name} in ${this.name}`, show(end));
    work.then(note, note);
  }

  /** Records each item of a stream. */
  consume<T>(name: string, items: AsyncIterable<T>, handle: (item: T) => unknown = (item) => item): void {
    const read = async () => {
      for await (const item of items) this.receive(name, await handle(item));
    };
    this.background(name, read());
  }

  /** Records the last state of each phase, because an observer may skip the others. */
  observe(states: AsyncIterable<unknown>): void {
    this.consume('observer', states, (state) => {
      this.#received.delete('observer');
      return state;
    });
  }

  endPhase(phase: string): void {
    for (const [name, { texts, atMs }] of this.#received) {
      this.recording.facts[`${name} of ${this.name} ${phase}`] = texts;
      this.recording.costs[`${name} of ${this.name} ${phase}: ms`] = atMs - this.#phaseMs;
    }
    this.#received.clear();
    this.#phaseMs = performance.now();
  }

  /** Makes calls one after the other, and records each under its source text. */
  async steps(...calls: (() => unknown)[]): Promise<void> {
    for (const call of calls) {
      const text = String(call).replace(/^(async )?\(\) =>\s*/, '');
      await this.recording.calls(`step ${++this.#steps}, ${text.replace(/\s+/g, ' ')}`, call);
    }
  }
}
