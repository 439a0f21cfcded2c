import { fork, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { freePorts } from '../../src/demo/free-ports.js';

/** A hang margin, not a performance claim. */
export const patience = { timeout: 90_000, interval: 100 };

const built = (file: string): URL => new URL(`../../dist/${file}`, import.meta.url);

/** The example's primary and its workers, in a process group of their own. */
export class Host {
  readonly name: string;
  readonly url: string;
  output = '';
  readonly #primary: ChildProcess;

  constructor(env: { NAME: string; PORT: string } & NodeJS.ProcessEnv) {
    this.name = env.NAME;
    this.url = `http://127.0.0.1:${env.PORT}`;
    const execArgv = ['--import', built('job-runner/end-with-parent.js').href];
    const options = { env: { ...process.env, ...env }, execArgv, detached: true, silent: true };
    this.#primary = fork(built('without-redis/main.js'), options);
    for (const stream of [this.#primary.stdout!, this.#primary.stderr!])
      stream.on('data', (chunk: Buffer) => (this.output += chunk.toString()));
  }

  async printed(line: string): Promise<void> {
    await vi.waitFor(() => expect(this.output.split('\n')).toContain(line), patience);
  }

  async reload(): Promise<void> {
    this.#primary.kill('SIGHUP');
    await this.printed('reloaded');
  }

  async kill(): Promise<void> {
    if (this.#primary.exitCode !== null || this.#primary.signalCode !== null) return;
    process.kill(-this.#primary.pid!, 'SIGKILL');
    await once(this.#primary, 'close');
  }
}

/** Starts three hosts whose cron job is due every second. They end with the test. */
export async function startHosts(): Promise<Host[]> {
  const names = ['a', 'b', 'c'];
  const ports = await freePorts(2 * names.length);
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-shop-'));
  const shared = {
    HOST: '127.0.0.1',
    PEERS: names.map((name, i) => `${name}=wss://127.0.0.1:${ports[names.length + i]}`).join(),
    CLUSTER_SECRET: randomBytes(32).toString('hex'),
    SESSION_SECRET: randomBytes(32).toString('hex'),
    SCHEDULE: '* * * * * *',
  };
  const hosts = names.map(
    (NAME, i) => new Host({ ...shared, NAME, PORT: `${ports[i]}`, DATA: path.join(folder, NAME) }),
  );
  onTestFinished(async ({ task }) => {
    await Promise.all(hosts.map((host) => host.kill()));
    fs.rmSync(folder, { recursive: true, force: true });
    if (task.result?.state === 'fail') for (const { name, output } of hosts) console.log(`host ${name}:\n${output}`);
  });
  await Promise.all(hosts.map((host) => host.printed('listening')));
  return hosts;
}
