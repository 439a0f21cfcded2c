import { Duplex, Readable, Writable, type WritableOptions } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import type { ByteSink, ByteSource } from '../../src/index.js';

/** `ends` closes the stream without an error. After `stalls`, the caller gives up through its signal. */
const faults = ['fails', 'stalls', 'ends'] as const;

/** Counts the calls on one stream, and injects a fault into one of them. */
export class Plan {
  readonly calls: string[] = [];
  readonly written: Uint8Array[] = [];
  readonly caller = new AbortController();
  /** Whether the stream has released what it holds, or was asked to. */
  isReleased: () => boolean = () => false;
  readonly fault: (typeof faults)[number] | undefined;
  readonly #at: number;

  constructor(fault?: Plan['fault'], at = -1) {
    this.fault = fault;
    this.#at = at;
  }

  /** A plan for each fault at each call that this one has seen. To end in `close` is no fault. */
  variants(): Plan[] {
    return this.calls.flatMap((call, at) =>
      faults.filter((fault) => call !== 'close' || fault !== 'ends').map((fault) => new Plan(fault, at)),
    );
  }

  async call(name: string, end: () => unknown): Promise<void> {
    if (this.calls.push(name) - 1 !== this.#at) return;
    // A stream that cannot be opened fails before its reader has done any I/O.
    if (name !== 'open') await setImmediate();
    if (this.fault === 'fails') throw new Error('injected');
    if (this.fault === 'ends') return void end();
    this.caller.abort();
    await new Promise(() => undefined);
  }

  get title(): string {
    return `${this.fault} at call ${this.#at} (${this.calls[this.#at]})`;
  }
}

type Done = (error?: Error | null) => void;

function nodeSink(plan: Plan, Kind: new (options: WritableOptions) => Writable, options?: object): Writable {
  const call = (name: string, done: Done): void => void plan.call(name, () => sink.destroy()).then(() => done(), done);
  const sink: Writable = new Kind({
    construct: (done) => call('open', done),
    write: (chunk: Uint8Array, _, done) => {
      plan.written.push(chunk);
      call('write', done);
    },
    final: (done) => call('final', done),
    // The other kinds do not report when they have closed.
    ...(options ?? { destroy: (error, done) => call('close', (own) => done(own ?? error)) }),
  });
  plan.isReleased = () => sink.destroyed;
  return sink;
}

/** A web stream that fails by itself, or is inside a call, gets no further call. */
function webCall(plan: Plan, name: string, end: () => unknown): Promise<void> {
  return plan
    .call(name, () => (release(plan), end()))
    .catch((error: unknown) => {
      release(plan);
      throw error;
    });
}

function release(plan: Plan): void {
  plan.isReleased = () => true;
}

export const sinks: Record<string, (plan: Plan) => ByteSink> = {
  writable: (plan) => nodeSink(plan, Writable),
  'emitClose: false': (plan) => nodeSink(plan, Writable, { emitClose: false }),
  'autoDestroy: false': (plan) => nodeSink(plan, Writable, { autoDestroy: false }),
  duplex: (plan) => nodeSink(plan, Duplex, { read: () => undefined }),
  web: (plan) =>
    new WritableStream<Uint8Array>({
      start: (controller) => {
        plan.isReleased = () => (controller as { signal?: AbortSignal }).signal!.aborted;
        return webCall(plan, 'open', () => controller.error());
      },
      write: (chunk, controller) => {
        plan.written.push(chunk);
        return webCall(plan, 'write', () => controller.error());
      },
      close: () => webCall(plan, 'close', () => undefined),
    }),
};

function nodeSource(plan: Plan, [...chunks]: readonly Uint8Array[]): Readable {
  const call = (name: string): Promise<void> => plan.call(name, () => source.destroy());
  const source: Readable = new Readable({
    construct: (done) => void call('open').then(() => done(), done),
    read: () =>
      void call('read').then(
        () => source.destroyed || source.push(chunks.shift() ?? null),
        (error: unknown) => source.destroy(error as Error),
      ),
  });
  plan.isReleased = () => source.destroyed;
  return source;
}

export const sources: Record<string, (plan: Plan, chunks: readonly Uint8Array[]) => ByteSource> = {
  readable: nodeSource,
  web: (plan, [...chunks]) =>
    new ReadableStream<Uint8Array>({
      start: (controller) => webCall(plan, 'open', () => controller.close()),
      pull: async (controller) => {
        await webCall(plan, 'read', () => (chunks = []));
        if (chunks.length > 0) controller.enqueue(chunks.shift());
        if (chunks.length === 0) controller.close();
      },
      cancel: () => release(plan),
    }),
};
