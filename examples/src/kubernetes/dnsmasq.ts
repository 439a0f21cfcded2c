import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '../demo/free-ports.js';
import { until } from './until.js';

/** Debian installs it outside the PATH of ordinary users. */
const program = fs.existsSync('/usr/sbin/dnsmasq') ? '/usr/sbin/dnsmasq' : 'dnsmasq';

/** Whether dnsmasq is installed. Tests that need it are skipped otherwise. */
export const hasDnsmasq: boolean = spawnSync(program, ['--version']).status === 0;

/** An SRV record. */
export interface Service {
  readonly name: string;
  readonly target: string;
  readonly port: number;
}

/** A real DNS server on loopback. It serves `test` and `cluster.local`, and has no upstream servers. */
export class Dnsmasq implements AsyncDisposable {
  readonly #folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-dns-'));
  readonly #port: number;
  #child: { readonly process: ChildProcess; readonly exited: Promise<unknown> } | undefined;
  #version = 0;

  private constructor(port: number) {
    this.#port = port;
    this.#write({});
  }

  /** Reserves an address. The server runs from {@link start} on. */
  static async create(): Promise<Dnsmasq> {
    return new Dnsmasq(await freePort());
  }

  /** The value for `cluster.dnsServers`. */
  get servers(): readonly string[] {
    return [`127.0.0.1:${this.#port}`];
  }

  /** Starts or restarts the server, which reads SRV records only at its start. */
  async start(services: readonly Service[] = []): Promise<void> {
    await this.stop();
    const args = [
      ...['--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--local=/test/cluster.local/'],
      ...['--bind-interfaces', '--listen-address=127.0.0.1', `--port=${this.#port}`],
      `--addn-hosts=${path.join(this.#folder, 'hosts')}`,
      ...services.map(({ name, target, port }) => `--srv-host=${name},${target},${port}`),
    ];
    const child = spawn(program, args, { stdio: 'ignore' });
    await once(child, 'spawn');
    this.#child = { process: child, exited: once(child, 'close') };
    await this.#untilServed();
  }

  /** Replaces all A and AAAA records. */
  async setHosts(hosts: Readonly<Record<string, readonly string[]>>): Promise<void> {
    this.#write(hosts);
    if (this.#child === undefined) return;
    this.#child.process.kill('SIGHUP');
    await this.#untilServed();
  }

  async stop(): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    child?.process.kill('SIGKILL');
    await child?.exited;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }

  /** The last record names the file's version, so that a query shows whether it has been loaded. */
  #write(hosts: Readonly<Record<string, readonly string[]>>): void {
    const lines = Object.entries(hosts).flatMap(([name, addresses]) => addresses.map((each) => `${each} ${name}\n`));
    fs.writeFileSync(path.join(this.#folder, 'hosts'), `${lines.join('')}127.0.0.1 v${++this.#version}.test\n`);
  }

  async #untilServed(): Promise<void> {
    await until('an answer from dnsmasq', async () => {
      const resolver = new Resolver({ timeout: 500, tries: 1 });
      resolver.setServers(this.servers);
      return (await resolver.resolve4(`v${this.#version}.test`)).length > 0;
    });
  }
}
