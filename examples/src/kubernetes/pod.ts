import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { manifestFolder, portOf, type Container, type Probe } from './manifest.js';
import { until } from './until.js';

const guard = new URL('../job-runner/end-with-parent.js', import.meta.url).href;

/** A process that plays a pod, on a loopback address of its own. */
export class Pod {
  readonly name: string;
  readonly ip: string;
  readonly exited: Promise<unknown>;
  readonly #container: Container;
  readonly #child: ChildProcess;

  constructor(name: string, ip: string, container: Container, env: Readonly<Record<string, string>>) {
    this.name = name;
    this.ip = ip;
    this.#container = container;
    this.#child = spawn(process.execPath, ['--import', guard, ...container.command.slice(1)], {
      cwd: fileURLToPath(manifestFolder),
      env,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    this.exited = once(this.#child, 'exit');
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** Resolves once both probes pass. */
  async ready(): Promise<void> {
    const { livenessProbe, readinessProbe } = this.#container;
    await until(
      `${this.name} to be ready`,
      async () => (await this.#passes(readinessProbe)) && this.#passes(livenessProbe),
    );
  }

  /** Sends the signal, and SIGKILL after the grace period. Resolves once the process has ended. */
  async stop(signal: 'SIGTERM' | 'SIGKILL', graceMs = 0): Promise<void> {
    this.#child.kill(signal);
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), graceMs);
    await this.exited;
    clearTimeout(timer);
  }

  async #passes({ httpGet }: Probe): Promise<boolean> {
    const response = await fetch(`http://${this.ip}:${portOf(this.#container, httpGet.port)}${httpGet.path}`);
    await response.arrayBuffer();
    return response.ok;
  }
}
