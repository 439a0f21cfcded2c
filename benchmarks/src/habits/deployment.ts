import { once } from 'node:events';
import net from 'node:net';
import path from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import type * as Coterie from 'coterie';
import type { Build } from '../costs/builds.js';
import { inTurn } from '../growth/growth-case.js';
import { Worker } from '../load/worker.js';
import type { ApplicationOptions, Orders, Round } from './application-process.js';

type Ask = <T extends keyof Orders>(type: T, round?: Round) => Promise<Awaited<ReturnType<Orders[T]>>>;

const program = new URL('./application-process.js', import.meta.url);
/** 2 Mbit/s. The member still hears from its leader. */
const slowBytesPerMs = 250;
/** Once the member lags, values arrive a little faster than the link takes them. */
const imported = { valueBytes: 100_000, intervalMs: 350 };

/** The processes of one cell. They are new for each, so that a finding belongs to one call. */
export class Deployment {
  readonly #build: Build;
  readonly isShared: boolean;
  readonly #folder: string;
  readonly #processes: Worker[] = [];
  readonly #otherMembers: Coterie.Peer[] = [];
  #link: net.Server | undefined;
  #isSlow = false;
  #importing: NodeJS.Timeout | undefined;

  /** Asks the process that runs the member. */
  readonly member: Ask = (type, round) => this.#processes[0]!.ask({ type, round });
  /** Asks the process that makes the calls: the same one, or its worker. */
  readonly caller: Ask = (type, round) => this.#processes.at(-1)!.ask({ type, round });

  constructor(build: Build, isShared: boolean, folder: string) {
    this.#build = build;
    this.isShared = isShared;
    this.#folder = folder;
  }

  startSolo(): Promise<void> {
    return this.#start({ name: 'a', dataDir: this.#folder, cluster: { id: 'habits', solo: true } });
  }

  /** The two other members run in this process, and reach the application's member through a proxy. */
  async startFollower(openOperations: number): Promise<void> {
    const { openPeer } = (await import(`${this.#build.dist}index.js`)) as typeof Coterie;
    const [a, b, c, proxy] = (await freePorts(4)) as [number, number, number, number];
    const host = '127.0.0.1';
    const peers = { a: `ws://${host}:${a}`, b: `ws://${host}:${b}`, c: `ws://${host}:${proxy}` };
    const optionsOf = (name: string, port: number) => ({
      name,
      dataDir: path.join(this.#folder, name),
      listen: { host, port },
      cluster: { id: 'habits', peers },
    });
    this.#link = net.createServer({ noDelay: true }, (near) => {
      const far = net.connect({ host, port: c, noDelay: true });
      pipeline(near, this.#throttle.bind(this), far, () => near.destroy());
      pipeline(far, near, () => far.destroy());
    });
    await once(this.#link.listen(proxy, host), 'listening');
    for (const [name, port] of Object.entries({ a, b }))
      this.#otherMembers.push(await openPeer({ ...optionsOf(name, port), logger: false, requestTimeoutMs: 60_000 }));
    await this.#start({ ...optionsOf('c', c), limits: { openOperations } });
  }

  /** Slows the follower's link, and imports data at the speed of the others until it lags by `lagMs`. */
  async beginLag(lagMs: number): Promise<void> {
    const importer = this.#otherMembers[0]!;
    await importer.ready();
    if (importer.status().leader !== 'a') await importer.transferLeadership({ to: 'a' });
    this.#isSlow = true;
    // With one key, a small snapshot would end the lag.
    let keys = 0;
    const put = (): Promise<unknown> => importer.put(`import/${keys++}`, 'v'.repeat(imported.valueBytes));
    await inTurn(Math.ceil((lagMs * slowBytesPerMs) / imported.valueBytes), put);
    // The habit checks that the member still lags, which covers a failed put.
    this.#importing = setInterval(() => void put().catch(() => undefined), imported.intervalMs).unref();
  }

  async endLag(): Promise<void> {
    clearInterval(this.#importing);
    this.#isSlow = false;
    await this.caller('catchUp');
  }

  /** The sum over the application's processes. */
  async total(type: 'cpuUs' | 'heapBytes'): Promise<number> {
    const figures = await Promise.all(this.#processes.map((each) => each.ask<number>({ type })));
    return figures.reduce((sum, figure) => sum + figure);
  }

  async close(): Promise<void> {
    for (const each of this.#processes) each.signal('SIGKILL');
    clearInterval(this.#importing);
    this.#link?.close();
    await Promise.all([...this.#processes, ...this.#otherMembers].map((each) => each.close()));
  }

  async #start(peer: ApplicationOptions['peer']): Promise<void> {
    const options: ApplicationOptions = { dist: this.#build.dist, isShared: this.isShared, peer };
    for (const name of this.isShared ? ['the host', 'the worker'] : ['the peer']) {
      const started = new Worker(name, program, options, ['--expose-gc', '--no-warnings']);
      this.#processes.push(started);
      await started.opened;
      await this.caller('ready');
    }
  }

  async *#throttle(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      yield chunk;
      if (this.#isSlow) await sleep(chunk.length / slowBytesPerMs);
    }
  }
}
