import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import type { Mark, WorkerStatus } from '../load/worker-messages.js';
import { Worker } from '../load/worker.js';
import type { FootprintMemberOptions } from './footprint-member.js';
import { CutLine } from './cut-line.js';
import type { FootprintOrder } from './footprint-orders.js';

const module = new URL('./footprint-member.js', import.meta.url);
const leaderMsMax = 60_000;
const orderMsMax = 600_000;
const url = (port: number): string => `ws://127.0.0.1:${port}`;

/** Members that can be killed, closed and started again, each with its data. */
export class MemberCluster {
  /** Where members find each other. */
  readonly peers: Readonly<Record<string, string>>;
  readonly #ports: Readonly<Record<string, number>>;
  readonly #folder: string;
  readonly #signal: AbortSignal;
  readonly #members = new Map<string, Worker>();
  /** Addresses of the others for one whose line can be cut, and its own for the others. */
  #detour:
    { readonly name: string; readonly own: string; readonly others: Readonly<Record<string, string>> } | undefined;

  private constructor(ports: Readonly<Record<string, number>>, folder: string, signal: AbortSignal) {
    this.#ports = ports;
    this.peers = Object.fromEntries(Object.entries(ports).map(([name, port]) => [name, url(port)]));
    this.#folder = folder;
    this.#signal = signal;
  }

  /** So many members that are not started yet. */
  static async of(size: number, folder: string, signal: AbortSignal): Promise<MemberCluster> {
    const ports = await freePorts(size);
    const named = ports.map((port, i) => [String.fromCharCode(97 + i), port] as const);
    return new MemberCluster(Object.fromEntries(named), folder, signal);
  }

  get names(): readonly string[] {
    return Object.keys(this.peers);
  }

  /** Gives one a line of its own. To be called before any is started. */
  async lineOf(name: string): Promise<CutLine> {
    const line = new CutLine();
    const [own, ...detours] = await freePorts(this.names.length);
    const others = this.names.filter((each) => each !== name);
    await line.forward(own!, this.#ports[name]!, true);
    for (const [i, other] of others.entries()) await line.forward(detours[i]!, this.#ports[other]!, false);
    this.#detour = {
      name,
      own: url(own!),
      others: Object.fromEntries(others.map((other, i) => [other, url(detours[i]!)])),
    };
    return line;
  }

  /** Starts one, and does not wait for it. */
  start(name: string): Worker {
    const detour = this.#detour;
    const elsewhere = detour === undefined ? {} : detour.name === name ? detour.others : { [detour.name]: detour.own };
    const dataDir = path.join(this.#folder, name);
    const options: FootprintMemberOptions = {
      name,
      port: this.#ports[name]!,
      dataDir,
      peers: { ...this.peers, ...elsewhere },
    };
    const worker = new Worker(name, module, options);
    // Whoever needs it waits for it; one that did not start fails the first call as well.
    worker.opened.catch(() => undefined);
    this.#members.set(name, worker);
    return worker;
  }

  /** Starts all, and waits until they agree on a leader. */
  async startAll(): Promise<string> {
    await Promise.all(this.names.map((name) => this.start(name).opened));
    return this.leader();
  }

  async kill(name: string): Promise<void> {
    this.member(name).signal('SIGKILL');
    await this.stop(name);
  }

  /** Closes its peer, and ends its process. */
  async stop(name: string): Promise<void> {
    const member = this.member(name);
    this.#members.delete(name);
    await member.close();
  }

  member(name: string): Worker {
    return this.#members.get(name)!;
  }

  /** @throws when it takes more than ten minutes: then something is wrong, not slow */
  async order<T>(name: string, order: FootprintOrder): Promise<T> {
    const patience = new AbortController();
    const late = sleep(orderMsMax, undefined, { signal: patience.signal }).then(() => {
      throw new Error(`${name} has not done what it was told: ${JSON.stringify(order)}`);
    });
    try {
      return await Promise.race([this.member(name).call<T>({ type: 'footprint', footprint: order }), late]);
    } finally {
      late.catch(() => undefined);
      patience.abort();
    }
  }

  mark(name: string): Promise<Mark> {
    return this.member(name).call<Mark>({ type: 'mark' });
  }

  /** The one on whom all that run agree. */
  async leader(): Promise<string> {
    const until = performance.now() + leaderMsMax;
    while (performance.now() < until) {
      const members = [...this.#members.values()];
      const all = await Promise.all(members.map((member) => member.call<WorkerStatus>({ type: 'status' })));
      const leader = all[0]?.leader;
      if (leader !== undefined && all.every((one) => one.ready && one.leader === leader)) return leader;
      await sleep(20, undefined, { signal: this.#signal });
    }
    throw new Error(`no leader within ${leaderMsMax} ms`);
  }

  /** One that does not lead. */
  async follower(): Promise<string> {
    const leader = await this.leader();
    return this.names.findLast((name) => name !== leader)!;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#members.values()].map((member) => member.close()));
  }
}
