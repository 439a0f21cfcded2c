import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { withSyncDelay } from '../delays/delays.js';
import type { WorkerReply, WorkerRequest } from './worker-messages.js';

const closeMsMax = 8_000;

/** A process of a measured system, and the calls to it. */
export class Worker {
  readonly name: string;
  readonly #child: ChildProcess;
  readonly #calls = new Map<number, { resolve(result: unknown): void; reject(error: Error): void }>();
  #nextId = 1;
  #ended = false;
  /** Resolves when it serves. */
  readonly opened: Promise<void>;

  /**
   * @param program a module that ends in `serveWorker`, or the path of an executable that exchanges the same messages
   *   as JSON lines on its standard input and output
   * @param options for it, as JSON in its first argument
   * @param execArgv for Node
   * @param syncMs added to each sync of a module
   */
  constructor(name: string, program: URL | string, options: object, execArgv: readonly string[] = [], syncMs = 0) {
    this.name = name;
    const { BENCH_NODE_OPTIONS = '' } = process.env;
    const nodeOptions = [...execArgv, ...(BENCH_NODE_OPTIONS === '' ? [] : BENCH_NODE_OPTIONS.split(' '))];
    const argument = JSON.stringify(options);
    this.#child =
      typeof program === 'string'
        ? spawnWithLines(program, argument)
        : spawn(...withSyncDelay(process.execPath, [...nodeOptions, fileURLToPath(program), argument], syncMs), {
            stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
          });
    this.opened = new Promise((resolve, reject) => {
      this.#child.once('message', () => resolve());
      this.#child.once('exit', () => reject(new Error(`${this.name} did not start`)));
    });
    this.#child.on('message', (message: WorkerReply | 'open') => {
      if (message === 'open') return;
      const call = this.#calls.get(message.id);
      this.#calls.delete(message.id);
      if ('error' in message) call?.reject(new Error(`${this.name}: ${message.error}`));
      else call?.resolve(message.result);
    });
    this.#child.once('exit', (code, signal) => {
      this.#ended = true;
      for (const call of this.#calls.values()) call.reject(new Error(`${this.name} ended (${signal ?? code ?? ''})`));
    });
  }

  /** For signals and the kernel's counters. Requests go through `call`. */
  get process(): ChildProcess {
    return this.#child;
  }

  /** To the process itself. */
  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** @throws when the process has ended */
  call<T>(request: WorkerRequest): Promise<T> {
    return this.ask(request);
  }

  /** As `call`, of a program with requests of its own. */
  ask<T>(request: object): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#ended) {
        reject(new Error(`${this.name} has ended`));
        return;
      }
      const id = this.#nextId++;
      this.#calls.set(id, { resolve: resolve, reject });
      // Ctrl-C ends all processes of a terminal: a channel may be gone before its process is known to be.
      const sent = (error?: Error | null): void => {
        if (!error) return;
        this.#calls.delete(id);
        reject(new Error(`${this.name} cannot be asked`, { cause: error }));
      };
      if (this.#child.stdin === null) this.#child.send({ id, request }, sent);
      else this.#child.stdin.write(`${JSON.stringify({ id, request })}\n`, sent);
    });
  }

  async close(): Promise<void> {
    if (this.#ended) return;
    const ended = once(this.#child, 'exit');
    const inTime = { ref: false } as const;
    await Promise.race([this.call({ type: 'close' }).catch(() => undefined), sleep(closeMsMax, undefined, inTime)]);
    // It ends by itself then, and writes what Node was asked to write at the end.
    if (this.#child.connected) this.#child.disconnect();
    this.#child.stdin?.end();
    await Promise.race([ended, sleep(closeMsMax, undefined, inTime)]);
    this.#child.kill('SIGKILL');
    await ended;
  }
}

/** The child emits each line of its output as a `message` event. */
function spawnWithLines(executable: string, argument: string): ChildProcess {
  const child = spawn(executable, [argument], { stdio: ['pipe', 'pipe', 'inherit'] });
  createInterface({ input: child.stdout }).on('line', (line) => child.emit('message', JSON.parse(line)));
  // The callback of the failed write reports the error.
  child.stdin.on('error', () => undefined);
  return child;
}

/** Starts them together; closes all when one does not start. */
export async function startWorkers(workers: readonly Worker[]): Promise<readonly Worker[]> {
  try {
    await Promise.all(workers.map((worker) => worker.opened));
    return workers;
  } catch (error) {
    await Promise.all(workers.map((worker) => worker.close()));
    throw error;
  }
}
