import { createRequire } from 'node:module';
import { MessageChannel, Worker, type MessagePort } from 'node:worker_threads';
import { CoterieError } from '@coterie/errors';
import { flags, flagsAt, recordTypes, typeAt } from './format.js';
import { LentBlocks } from './lent-blocks.js';
import type { LogPosition } from './payloads.js';
import { createRing, RingProducer } from './ring.js';
import type { WriterInit } from './segment-writer.js';
import type { ReadAnswer, ReadRequest, WalThreadData, WalThreadFailure } from './wal-thread.js';
import { threadProgram } from './thread-program.js';
import type { PageRead, Reservation, WalRunner, WalRunnerHost } from './wal-runner.js';
import { setTimeout } from '@coterie/system';

/** Locates the unbundled thread's file by its public name, which also resolves when running from source. */
const threadModule = '@coterie/wal/wal-thread';

/**
 * How long a batch that nothing waits for may be delayed to join the next one. It is far below the time after which a
 * disk counts as stalled.
 */
const companyMs = 20;

/**
 * Nothing that the thread makes outlives a batch or a page. Left alone, V8 grows its young generation to 32 MiB all the
 * same: within a second when entries are read back, within hours otherwise. This limit never ends a thread.
 */
const youngGenerationMiB = 3;

/**
 * Runs the segment writer on a thread of its own.
 *
 * The process stays alive while something is on its way to the disk, and not otherwise. If the thread dies, everything
 * that is not known to be durable fails with ERR_STORAGE.
 */
export class ThreadWalRunner implements WalRunner {
  #worker: Worker | undefined;
  #ring: RingProducer | undefined;
  #blocks: LentBlocks | undefined;
  #host: WalRunnerHost | undefined;
  #reserved: Reservation | undefined;
  #inFlight = 0;
  /** The unanswered read requests, in order. */
  readonly #reads: PageRead[] = [];
  #readPort: MessagePort | undefined;
  #failure: CoterieError | undefined;
  #wakesLater = false;
  /** As the ring counts. */
  #completed = 0;
  #listening = false;
  #ended = false;
  #closing = false;
  #exited: Promise<void> = Promise.resolve();
  readonly #dataDir: string | undefined;

  /** @param dataDir a locked data directory. The log fails once that is deleted or replaced */
  constructor(dataDir?: string) {
    this.#dataDir = dataDir;
  }

  get syncCount(): number {
    return this.#ring?.syncCount ?? 0;
  }

  get outOfSpace(): boolean {
    return this.#ring?.outOfSpace ?? false;
  }

  start(init: WriterInit, host: WalRunnerHost): void {
    const ring = createRing();
    const { port1, port2 } = new MessageChannel();
    const reads = new MessageChannel();
    const workerData: WalThreadData = { coterieWal: true, ring, blocks: port2, reads: reads.port2, init };
    const worker = new Worker(threadProgram ?? createRequire(import.meta.url).resolve(threadModule), {
      eval: threadProgram !== undefined,
      workerData: { ...workerData, dataDir: this.#dataDir },
      transferList: [port2, reads.port2],
      name: 'coterie-wal',
      // The application's loaders and hooks must not run on this thread.
      execArgv: [],
      env: {},
      resourceLimits: { maxYoungGenerationSizeMb: youngGenerationMiB },
    });
    this.#worker = worker;
    this.#blocks = new LentBlocks(port1);
    this.#ring = new RingProducer(ring, this.#blocks);
    this.#readPort = reads.port1;
    this.#host = host;
    worker.on('message', (said: WalThreadFailure | ReadAnswer) => {
      if ('message' in said) this.#fail(said.message, errorOf(said));
      else this.#reads.shift()?.(said.error && errorOf(said.error), said.page);
    });
    worker.on('error', (error) => this.#fail(error.message, error));
    this.#exited = new Promise((resolve) => {
      worker.on('exit', (code) => {
        this.#fail(`its thread ended with code ${code}`, undefined);
        port1.close();
        reads.port1.close();
        resolve();
      });
    });
    worker.unref();
    port1.unref();
    reads.port1.unref();
  }

  reserve(bytes: number): Reservation | undefined {
    const ring = this.#ring as RingProducer;
    this.#reserved = ring.reserve(bytes);
    // The ring may be full of delayed batches, for which the thread has not been woken.
    if (this.#reserved === undefined) ring.wakeThread();
    return this.#reserved;
  }

  /**
   * Each commit causes a write of the commit index, which nothing waits for. It joins the next entries, which saves
   * waking the thread and then the event loop.
   */
  publish(): void {
    const urgent = isUrgent((this.#reserved as Reservation).view);
    (this.#ring as RingProducer).publish(urgent);
    if (!urgent) this.#wakeLater();
    if (this.#inFlight++ === 0) this.#worker?.ref();
    this.#listen();
  }

  read(from: LogPosition, maxBytes: number, done: PageRead): void {
    if (this.#failure !== undefined) {
      queueMicrotask(() => done(this.#failure, undefined));
      return;
    }
    this.#reads.push(done);
    const request: ReadRequest = { from, maxBytes };
    this.#readPort?.postMessage(request);
    this.#ring?.asked();
  }

  close(): Promise<void> {
    if (this.#ended || this.#worker === undefined) return this.#exited;
    this.#closing = true;
    this.#worker.ref();
    this.#ring?.close();
    return this.#exited;
  }

  abandon(): void {
    this.#ended = true;
    this.#ring?.stopWaiting();
    this.#blocks?.close();
    this.#worker?.unref();
    // Resolves when the thread is gone, which a stuck disk may put off for ever; nobody waits for it.
    void this.#worker?.terminate();
  }

  #wakeLater(): void {
    if (this.#wakesLater) return;
    this.#wakesLater = true;
    setTimeout(() => {
      this.#wakesLater = false;
      if (this.#inFlight > 0 && !this.#ended) this.#ring?.wakeThread();
    }, companyMs).unref();
  }

  /** Waits for the thread's notifications, one wait at a time. */
  #listen(): void {
    if (this.#listening) return;
    this.#listening = true;
    const ring = this.#ring as RingProducer;
    const seen = ring.seen();
    // Looked at after `seen`: a completion between the two ends the wait at once.
    const news = ring.completed === this.#completed ? ring.changed(seen) : undefined;
    void (news ?? Promise.resolve()).then(() => {
      this.#listening = false;
      this.#look();
    });
  }

  #look(): void {
    if (this.#ended) return;
    const completed = (this.#ring as RingProducer).completed;
    const batches = (completed - this.#completed) | 0;
    this.#blocks?.collect();
    this.#ring?.countSyncs();
    this.#completed = completed;
    this.#inFlight -= batches;
    if (this.#inFlight > 0) this.#listen();
    else if (!this.#closing) this.#worker?.unref();
    if (batches > 0) this.#host?.completed(batches);
  }

  #fail(reason: string, cause: unknown): void {
    if (this.#ended) return;
    // What the thread finished before it ended is durable.
    this.#look();
    this.#ended = true;
    this.#ring?.stopWaiting();
    if (this.#closing && cause === undefined) return;
    this.#failure = new CoterieError('ERR_STORAGE', { message: `the log cannot be written: ${reason}`, cause });
    this.#host?.failed(this.#failure);
    // An idle leader has no append that could fail, and a lagging member would wait for these entries forever.
    for (const done of this.#reads.splice(0)) done(this.#failure, undefined);
  }
}

function errorOf({ code, message }: WalThreadFailure): Error {
  if (code === 'ERR_CORRUPT') return new CoterieError(code, { message });
  return Object.assign(new Error(message), { code });
}

/** A batch without a sync is still waited for if it has entries, which come first in it. */
function isUrgent(batch: DataView): boolean {
  const type = typeAt(batch, 0);
  return (flagsAt(batch, 0) & flags.mustSync) !== 0 || type === recordTypes.entry || type === recordTypes.snapshot;
}
