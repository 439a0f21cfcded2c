import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { freePort } from '@coterie/examples/free-ports';
import { connect, type Client } from 'coterie';

/** What an input cost the member. */
export interface Strain {
  readonly stallMs: number;
  readonly growthMiB: number;
  /** The growth of mapped files, which `growthMiB` leaves out. */
  readonly mappedMiB: number;
}

export const host = '127.0.0.1';
export const clusterId = 'hostile';
/** `other` is the bystander: it sends only ordinary requests. */
const roles = { reader: 'read', writer: 'write', other: 'write' } as const;
export type Account = keyof typeof roles;
export const secretOf = (name: string): string => `the secret of the account ${name}`;

/** The stored data, by prefix: 12 MiB in small values, and 200 MB in large ones. */
const data = { 'small/': { keys: 48_000, bytes: 256 }, 'large/': { keys: 200, bytes: 1_000_000 } };
const names = ['a', 'b', 'c'];
const program = fileURLToPath(new URL('../../../packages/coterie/dist/cli/main.js', import.meta.url));
const probe = new URL('../../dist/hostile-probe.js', import.meta.url).href;
const readyMs = 60_000;

/** Three `coterie serve` processes on loopback. The inputs go to the leader, which has a heap of 256 MiB. */
export class ServedCluster {
  readonly ports = { client: 0, etcd: 0, http: 0 };
  readonly #folder: string;
  readonly #members = new Map<string, ChildProcess>();
  #urls: string[] = [];
  #log = '';

  constructor(folder: string) {
    this.#folder = folder;
  }

  get url(): string {
    return this.#urls[0]!;
  }

  /** The end of the leader's log if its process has ended. */
  get crash(): string | undefined {
    const { exitCode, signalCode } = this.#members.get('a')!;
    return exitCode === null && signalCode === null
      ? undefined
      : `ended (${signalCode ?? exitCode}): ${/^.*(?:ERROR|Error).*$/m.exec(this.#log)?.[0] ?? this.#log}`;
  }

  /** @param electionTimeoutMs a stall of this length deposes the leader */
  async start(electionTimeoutMs: number): Promise<void> {
    for (const name of ['client', 'etcd', 'http'] as const) this.ports[name] = await freePort();
    this.#urls = [this.ports.client, await freePort(), await freePort()].map((port) => `ws://${host}:${port}`);
    const accounts = Object.entries(roles).map(([name, role]) => [
      name,
      { secret: secretOf(name), roles: { '': role } },
    ]);
    const config = {
      cluster: clusterId,
      secret: secretOf('cluster'),
      clients: Object.fromEntries(accounts) as unknown,
      peers: names.map((name, at) => `${name}=${this.#urls[at]}`),
      electionTimeout: `${electionTimeoutMs}ms`,
    };
    fs.writeFileSync(path.join(this.#folder, 'config.json'), JSON.stringify(config), { mode: 0o600 });
    for (const name of names) this.#spawn(name);
    await this.#untilLeader();
    await this.#fill();
  }

  /** Followers apply the same transactions at the same time. In production they would not take the leader's cores. */
  lowerFollowersPriority(): void {
    for (const name of names.slice(1)) {
      const { pid } = this.#members.get(name)!;
      // Linux has a priority for each thread.
      const threads = process.platform === 'linux' ? fs.readdirSync(`/proc/${pid}/task`) : [pid];
      for (const thread of threads) os.setPriority(Number(thread), os.constants.priority.PRIORITY_BELOW_NORMAL);
    }
  }

  /** Replaces the leader's process, so that memory which an earlier input left behind hides no growth. */
  async restart(): Promise<void> {
    await this.#stop('a');
    this.#spawn('a');
    await this.#untilLeader();
  }

  connect(name: Account): Promise<Client> {
    return connect({ name, urls: [this.url], cluster: { id: clusterId, secret: secretOf(name) } });
  }

  /** The term in which the measured member leads, if it does. */
  async term(): Promise<number | undefined> {
    const text = await this.#get('/metrics');
    const gauge = (name: string): number => Number(new RegExp(`^${name}(?:{.*})? (\\d+)$`, 'm').exec(text)?.[1]);
    return gauge('coterie_is_leader') === 1 ? gauge('coterie_term') : undefined;
  }

  /** The strain since the previous call. NaN if the member has crashed. */
  strain(): Promise<Strain> {
    const leader = this.#members.get('a')!;
    return new Promise((resolve) => {
      const ended = (): void => resolve({ stallMs: NaN, growthMiB: NaN, mappedMiB: NaN });
      leader.once('exit', ended).once('message', (strain: Strain) => {
        leader.off('exit', ended);
        resolve(strain);
      });
      leader.send('report', (error) => error !== null && ended());
    });
  }

  async close(): Promise<void> {
    await Promise.all([...this.#members.keys()].map((name) => this.#stop(name)));
  }

  #spawn(name: string): void {
    const { etcd, http } = this.ports;
    const measured = name === 'a';
    const args = [
      ...(measured ? ['--max-old-space-size=256', '--import', probe] : []),
      ...[program, 'serve', '--config', 'config.json', '--name', name],
      ...(measured ? ['--leader-priority', '100', '--listen-client-urls', `http://${host}:${etcd}`] : []),
      ...(measured ? ['--http', `${host}:${http}`, '--console'] : []),
    ];
    const child = spawn(process.execPath, args, { cwd: this.#folder, stdio: ['ignore', 'ignore', 'pipe', 'ipc'] });
    child.on('error', () => undefined);
    child.stderr!.on('data', (chunk: Buffer) => measured && (this.#log = (this.#log + String(chunk)).slice(-3_000)));
    this.#members.set(name, child);
  }

  async #stop(name: string): Promise<void> {
    const child = this.#members.get(name)!;
    if (child.kill('SIGKILL')) await once(child, 'exit');
  }

  async #untilLeader(): Promise<void> {
    const until = performance.now() + readyMs;
    // A member can be elected while it still replays its log.
    const isReady = async (): Promise<boolean> =>
      (await fetch(`http://${host}:${this.ports.http}/readyz`, { headers: { connection: 'close' } })).ok &&
      (await this.term()) !== undefined;
    while (!(await isReady().catch(() => false))) {
      if (this.crash !== undefined || performance.now() > until) throw new Error(`no leader: ${this.#log}`);
      await sleep(100);
    }
  }

  async #get(route: string): Promise<string> {
    return (await fetch(`http://${host}:${this.ports.http}${route}`, { headers: { connection: 'close' } })).text();
  }

  async #fill(): Promise<void> {
    const client = await this.connect('writer');
    try {
      for (const [prefix, { keys, bytes }] of Object.entries(data)) {
        const value = 'v'.repeat(bytes);
        let next = 0;
        const write = async (): Promise<void> => {
          while (next < keys) await client.put(`${prefix}${next++}`, value, { timeoutMs: readyMs });
        };
        await Promise.all(Array.from({ length: Math.min(1_000, 4e6 / bytes) }, write));
      }
    } finally {
      await client.close();
    }
  }
}
