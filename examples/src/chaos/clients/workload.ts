import type { Kv } from 'coterie';
import type { ProcessLog } from '../process-log.js';
import { Random } from '../random.js';
import { Client } from './client.js';
import { fencedUntil, useElection, useLock, type Holder } from './holders.js';
import { leasedPrefix, useLeases } from './leases.js';
import { Messages } from './messages.js';
import { registerPrefix, registersUntil, useRegisters, type LastSeen } from './registers.js';
import { watchAll, type Progress } from './watcher.js';

const locks = ['lock/1', 'lock/2'];
const election = 'election';

/** How much the clients of a process do. */
export interface Load {
  /** Clients that use registers. */
  readonly registers: number;
  /** Of the locks, how many it wants. */
  readonly locks: number;
  /** How long the pauses are, of registers, leases and messages: a factor. */
  readonly pauses: number;
}

export const ofMembers: Load = { registers: 3, locks: 2, pauses: 1 };
/** There are more of these, and all share the machine. */
export const ofRemote: Load = { registers: 1, locks: 1, pauses: 8 };

/** What the clients of a process need, wherever the store is. */
export interface WorkloadOptions {
  readonly kv: Kv;
  readonly log: ProcessLog;
  readonly seed: number;
  /** Numbers of clients from here on are its own. */
  readonly clientsFrom: number;
  readonly load: Load;
  /** Told whether any of them holds something, whenever that changes. */
  readonly tell: (holds: boolean) => void;
}

/** All clients of one process, which use the store as an application would. */
export class Workload {
  readonly #options: WorkloadOptions;
  readonly #resting = new AbortController();
  readonly #watched: Progress = { revision: 0 };
  readonly #messages: Messages;
  #work: Promise<unknown> = Promise.resolve();
  #nextClient: number;
  #holding = 0;

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.#messages = new Messages(options.kv, options.log, options.clientsFrom);
    this.#nextClient = options.clientsFrom;
  }

  /** Watches from this revision on; undefined: from now on. Ends with the store. */
  watch(from: number | undefined): void {
    void watchAll(this.#options.kv, this.#options.log, this.#watched, from);
  }

  begin(): void {
    const { kv, log, seed, clientsFrom, load } = this.#options;
    const { signal } = this.#resting;
    const random = (n: number): Random => new Random(seed * 100 + n);
    const last: LastSeen = new Map();
    const tell = (holds: boolean): void => {
      this.#holding += holds ? 1 : -1;
      this.#options.tell(this.#holding > 0);
    };
    const holder = (name: string, n: number): Holder => ({
      ...{ kv, client: this.#newClient(), log, random: random(n), name, tell },
    });
    const first = random(9).nextInt(locks.length);
    const wanted = [...locks.slice(first), ...locks.slice(0, first)].slice(0, load.locks);
    this.#work = Promise.all([
      ...Array.from({ length: load.registers }, (_, i) =>
        useRegisters(this.#newClient(), log, random(i), last, load.pauses, signal),
      ),
      ...wanted.map((lock, i) => useLock(holder(lock, 10 + i), signal)),
      useElection(holder(election, 20), signal),
      useLeases(kv, log, random(21), String(clientsFrom), load.pauses, signal),
      this.#messages.run(random(22), load.pauses, signal),
    ]);
  }

  /** Nobody begins anything more. */
  stop(): void {
    this.#resting.abort();
  }

  /** Resolves when all clients have ended what they were doing. */
  async rest(): Promise<null> {
    this.stop();
    await this.#work;
    return null;
  }

  /** Reads every key once more, as a client. */
  async read(): Promise<null> {
    const { log } = this.#options;
    const client = this.#newClient();
    const keys = [...registersUntil(log.now()), ...fencedUntil([...locks, election], log.now())];
    for (const key of keys) await client.ask(key, { op: 'get', input: {} });
    return null;
  }

  /** Writes once more, so that watches know where the end is. */
  async mark(): Promise<number> {
    return (await this.#options.kv.put(`${registerPrefix}end`, `end ${this.#nextClient++}`)).revision;
  }

  /** The revision that its watch has shown last. */
  async watched(): Promise<number> {
    return this.#watched.revision;
  }

  /** Whether its subscription has yet to start, or to resume after a gap. */
  async interrupted(): Promise<boolean> {
    return this.#messages.isInterrupted;
  }

  /** Keys of locks, elections and leases that are still there. */
  async left(): Promise<readonly string[]> {
    const ranges = ['~recipes/', leasedPrefix].map((prefix) =>
      this.#options.kv.range({ prefix }, { keysOnly: true, limit: 20 }),
    );
    return (await Promise.all(ranges)).flatMap(({ entries }) => entries.map(({ key }) => key));
  }

  #newClient(): Client {
    return new Client(this.#options.kv, this.#options.log, () => this.#nextClient++);
  }
}
