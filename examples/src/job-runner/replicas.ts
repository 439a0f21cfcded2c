import { spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

/** Not a part of the service: nobody is left behind when the process that starts the replicas is killed. */
const guard = new URL('./end-with-parent.js', import.meta.url).href;
/** An orderly close takes at most closeTimeoutMs of the peer, 5 s. */
const closeMsMax = 8_000;

/** Processes of one service, each with its name, port and data, which stay when a process is started anew. */
export class Replicas {
  readonly names: readonly string[];
  /** The cluster's secret, which the replicas get as CLUSTER_SECRET. */
  readonly secret: string = randomBytes(32).toString('hex');
  readonly #program: string;
  readonly #ports: readonly number[];
  readonly #environment: Readonly<Record<string, string>>;
  readonly #folder: string;
  readonly #onLine: (name: string, line: string) => void;
  readonly #running = new Map<string, ChildProcess>();

  /** @param onLine told of each line that a replica prints */
  constructor(
    program: URL,
    names: readonly string[],
    ports: readonly number[],
    folder: string,
    environment: Readonly<Record<string, string>>,
    onLine: (name: string, line: string) => void,
  ) {
    this.names = names;
    this.#program = fileURLToPath(program);
    this.#ports = ports;
    this.#folder = folder;
    this.#onLine = onLine;
    const peers = names.map((name, i) => `${name}=ws://127.0.0.1:${ports[i]!}/peers`);
    this.#environment = { PEERS: peers.join(','), CLUSTER_SECRET: this.secret, ...environment };
  }

  url(name: string): string {
    return `http://127.0.0.1:${this.#ports[this.names.indexOf(name)]!}/`;
  }

  start(name: string): void {
    const port = String(this.#ports[this.names.indexOf(name)]!);
    const own = { NAME: name, PORT: port, DATA: path.join(this.#folder, name) };
    const child = spawn(process.execPath, ['--import', guard, this.#program], {
      env: { ...process.env, ...this.#environment, ...own },
      stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    });
    this.#running.set(name, child);
    createInterface({ input: child.stdout! }).on('line', (line) => this.#onLine(name, line));
  }

  /** Resolves when the process is gone. */
  async end(name: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const child = this.#running.get(name);
    if (child === undefined) return;
    this.#running.delete(name);
    if (child.exitCode !== null || child.signalCode !== null) return;
    const gone = once(child, 'exit');
    child.kill(signal);
    const late = setTimeout(() => child.kill('SIGKILL'), closeMsMax);
    await gone;
    clearTimeout(late);
  }

  /** At once and synchronous, for an exit handler. */
  killAll(): void {
    for (const child of this.#running.values()) child.kill('SIGKILL');
  }
}
