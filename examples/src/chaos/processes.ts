import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Certificates } from './certificates.js';
import { readLog, watchedTo } from './process-log.js';
import type { Answers, Asked, Change, ProcessOptions, Said, Stopping } from './process-contract.js';
import type { Network } from './network/network.js';
import { Reach } from './reach.js';
import type { Record } from './record.js';
import { Roster } from './roster.js';

const programs = {
  member: fileURLToPath(new URL('./member.js', import.meta.url)),
  remote: fileURLToPath(new URL('./remote.js', import.meta.url)),
};
/** Clients that a process may have, those included that were given up. */
const clientsMax = 100_000;
/** What is asked takes at most what a call takes; this is a hang margin. */
const answerMsMax = 60_000;
/** An orderly close takes at most closeTimeoutMs of the peer, 5 s, and leaves nothing that keeps the process. */
const endMsMax = 15_000;

/** A joiner or a remote client is given this many addresses, and has to learn the others. */
const urlsGiven = 2;

/** Numbers of clients in processes without a replica begin here. */
export const remoteFrom = 1_000_000_000;

/** Who there is, where they are, and what proves who they are. */
export interface Setting {
  readonly network: Network;
  /** The founders. Each is a place of the network. */
  readonly members: readonly string[];
  /** Further places, for members that join. */
  readonly spares: readonly string[];
  /** Processes without a replica, each with its place, which some of them share. */
  readonly clients: ReadonlyMap<string, string>;
  /** Undefined: none, and no secret either; for members on the loopback interface. */
  readonly certificates?: Certificates | undefined;
  readonly secret?: string | undefined;
  readonly thread?: boolean | undefined;
}

/** A process of the moment. */
interface Running {
  readonly child: ChildProcess;
  readonly waiting: Map<
    number,
    { readonly resolve: (result: unknown) => void; readonly reject: (error: Error) => void }
  >;
  readonly listening: Promise<void>;
  readonly ready: Promise<void>;
  isReady: boolean;
  leads: boolean;
  holds: boolean;
  stopped: boolean;
}

/** The processes of the run: a restarted process keeps its name, address and data. */
export class Processes {
  /** Those without a replica. */
  readonly clients: readonly string[];
  /** Of the members. */
  readonly reach: Reach;
  readonly #folder: string;
  readonly #setting: Setting;
  readonly #roster: Roster;
  readonly #originNs: bigint;
  readonly #seed: number;
  readonly #running = new Map<string, Running>();
  /** All that have not ended yet, also those that were told to. */
  readonly #children = new Set<ChildProcess>();
  /** Of each name, the oldest first. */
  readonly #logs = new Map<string, string[]>();
  readonly #wasReady = new Set<string>();
  readonly #failed = new AbortController();
  #started = 0;
  #asked = 0;

  constructor(folder: string, setting: Setting, originNs: bigint, seed: number) {
    this.#roster = new Roster(setting.members, setting.spares);
    this.clients = [...setting.clients.keys()];
    this.#folder = folder;
    this.#setting = setting;
    this.#originNs = originNs;
    this.#seed = seed;
    this.reach = new Reach(this.members, () => this.now());
  }

  get founders(): readonly string[] {
    return this.#roster.founders;
  }

  /** The current members. */
  get members(): readonly string[] {
    return this.#roster.current;
  }

  /** The members that have left or were removed. */
  get former(): readonly string[] {
    return this.#roster.former;
  }

  /** The current members, then the clients. */
  get names(): readonly string[] {
    return [...this.members, ...this.clients];
  }

  /** Every name that has had a process. */
  get everyone(): readonly string[] {
    return [...this.#logs.keys()];
  }

  /** Reserves a name and an address for a member that joins when it is started. */
  addMember(): string {
    return this.#roster.add();
  }

  /** Frees the address of a member that is no longer in the cluster, and whose process has ended. */
  dropMember(name: string): void {
    this.#roster.drop(name);
    this.#countVoters();
  }

  /** A joiner counts towards the majority once it has been ready. */
  #countVoters(): void {
    this.reach.members(this.members.filter((name) => this.founders.includes(name) || this.#wasReady.has(name)));
  }

  #urlOf(member: string): string {
    const { network, certificates } = this.#setting;
    const { host, port } = network.addresses.get(this.placeOf(member))!;
    return `${certificates === undefined ? 'ws' : 'wss'}://${host}:${port}`;
  }

  /** A few other members, the running ones first, and other ones at each start. */
  #urlsFor(name: string, number: number): readonly string[] {
    const awake = this.awake(this.members);
    const others = (awake.length > urlsGiven ? awake : this.members).filter((member) => member !== name);
    return Array.from({ length: urlsGiven }, (_, at) => this.#urlOf(others[(number + at) % others.length]!));
  }

  /** Fires, with the reason, when a process ends that nobody ended. */
  get failed(): AbortSignal {
    return this.#failed.signal;
  }

  /** In ns since the run began. */
  now(): number {
    return Number(process.hrtime.bigint() - this.#originNs);
  }

  /** Those of the names that are ready, and not stopped. */
  awake(
    names: readonly string[],
    which: (running: { readonly leads: boolean; readonly holds: boolean }) => boolean = () => true,
  ): string[] {
    return names.filter((name) => {
      const running = this.#running.get(name);
      return running !== undefined && running.isReady && !running.stopped && which(running);
    });
  }

  /** Where it is in the network: those without a replica share their places. */
  placeOf(name: string): string {
    return this.#setting.clients.get(name) ?? this.#roster.placeOf(name);
  }

  #optionsOf(name: string, logs: readonly string[]): ProcessOptions {
    const number = this.#started++;
    const { network, clients, certificates, secret, thread } = this.#setting;
    const isRemote = clients.has(name);
    const place = this.placeOf(name);
    const peers = Object.fromEntries(this.founders.map((founder) => [founder, this.#urlOf(founder)]));
    return {
      name,
      replica: isRemote ? undefined : { ...network.addresses.get(place)!, dataDir: path.join(this.#folder, name) },
      peers: name in peers ? peers : undefined,
      urls: this.#urlsFor(name, number),
      tls: certificates?.filesOf(place),
      secret,
      thread,
      log: path.join(this.#folder, `${name}.${number}.jsonl`),
      originNs: String(this.#originNs),
      seed: this.#seed + number,
      clientsFrom: (isRemote ? remoteFrom : 0) + number * clientsMax,
      watchFrom: watchedTo(logs),
    };
  }

  start(name: string): void {
    const logs = this.#logs.get(name) ?? [];
    this.#logs.set(name, logs);
    const options = this.#optionsOf(name, logs);
    logs.push(options.log);
    const output = fs.openSync(this.#outputOf(name), 'a');
    const [command, ...args] = this.#setting.network.at(this.placeOf(name), [
      process.execPath,
      programs[options.replica === undefined ? 'remote' : 'member'],
      JSON.stringify(options),
    ]);
    const child = spawn(command!, args, {
      // In a group of its own: Ctrl-C in a terminal reaches the run alone, which then ends all.
      detached: true,
      stdio: ['ignore', output, output, 'ipc'],
    });
    fs.closeSync(output);
    this.#children.add(child);
    let tellReady!: () => void;
    const ready = new Promise<void>((resolve) => (tellReady = resolve));
    let tellListening!: () => void;
    const listening = new Promise<void>((resolve) => (tellListening = resolve));
    const not = { isReady: false, leads: false, holds: false, stopped: false };
    const running: Running = { child, waiting: new Map(), listening, ready, ...not };
    this.#running.set(name, running);
    void listening.then(() => this.reach.up(name, true));
    void ready.then(() => {
      running.isReady = true;
      this.#wasReady.add(name);
      this.#countVoters();
    });
    child.on('message', (said: Said) => {
      if ('id' in said) this.#answered(running, said);
      // It was told to end.
      else if (this.#running.get(name) !== running) return;
      else if ('open' in said) tellListening();
      else if ('ready' in said) tellReady();
      else if ('leads' in said) running.leads = said.leads;
      else running.holds = said.holds;
    });
    child.once('exit', (code, signal) => {
      this.#children.delete(child);
      const error = new Error(`${name} ended by itself (${signal ?? code ?? 'unknown'})`);
      for (const { reject } of running.waiting.values()) reject(error);
      if (this.#running.get(name) === running) this.#failed.abort(error);
    });
  }

  #answered({ waiting }: Running, said: Extract<Said, { readonly id: number }>): void {
    const asked = waiting.get(said.id);
    waiting.delete(said.id);
    if ('error' in said) asked?.reject(new Error(said.error));
    else asked?.resolve(said.result);
  }

  async listening(name: string): Promise<void> {
    await inTime(`${name} listens`, this.#at(name).listening, answerMsMax, this.failed);
  }

  async ready(name: string): Promise<void> {
    await inTime(`${name} is ready`, this.#at(name).ready, answerMsMax, this.failed);
  }

  ask<What extends keyof Answers>(name: string, what: What, change?: Change): Promise<Answers[What]> {
    const { child, waiting } = this.#at(name);
    const id = ++this.#asked;
    const asked: Asked = { id, what, change };
    const answer = new Promise<unknown>((resolve, reject) => waiting.set(id, { resolve, reject }));
    child.send(asked, () => undefined);
    return inTime(`${name} answers '${what}'`, answer, answerMsMax, this.failed) as Promise<Answers[What]>;
  }

  async kill(name: string): Promise<void> {
    const { child } = this.#at(name);
    this.#forget(name);
    const ended = once(child, 'exit');
    child.kill('SIGKILL');
    await ended;
  }

  /** As in a deployment: it closes while its clients go on, and has to end by itself then. */
  async close(name: string): Promise<void> {
    const { child } = this.#at(name);
    const ended = once(child, 'exit');
    const closed = this.ask(name, 'close');
    this.#forget(name);
    await closed;
    await inTime(`${name} ends after close()`, ended, endMsMax, this.failed);
  }

  /** SIGSTOP, as a machine that is suspended or a process that is swapped out. */
  stop(name: string): void {
    const { child } = this.#at(name);
    const told: Stopping = { stopping: child.pid! };
    for (const other of this.#running.values()) if (other.child !== child) other.child.send(told, () => undefined);
    this.#at(name).stopped = true;
    this.reach.up(name, false);
    child.kill('SIGSTOP');
  }

  wakeUp(name: string): void {
    const running = this.#running.get(name);
    if (running === undefined) return;
    running.child.kill('SIGCONT');
    running.stopped = false;
    this.reach.up(name, true);
  }

  #forget(name: string): void {
    this.#running.delete(name);
    this.reach.up(name, false);
  }

  /** At once and synchronous, for an exit handler. */
  killAll(): void {
    this.#running.clear();
    for (const child of this.#children) child.kill('SIGKILL');
  }

  /** What all processes of a name have written down, one after the other. */
  records(name: string): Iterable<Record>[] {
    return (this.#logs.get(name) ?? []).filter((file) => fs.existsSync(file)).map(readLog);
  }

  /** What they printed, which is nothing unless something broke. */
  printed(): string {
    return this.everyone
      .filter((name) => fs.existsSync(this.#outputOf(name)) && fs.statSync(this.#outputOf(name)).size > 0)
      .map((name) => `--- ${name}\n${fs.readFileSync(this.#outputOf(name), 'utf8').slice(-4_000).trimEnd()}\n`)
      .join('');
  }

  #outputOf(name: string): string {
    return path.join(this.#folder, `${name}.log`);
  }

  #at(name: string): Running {
    const running = this.#running.get(name);
    if (running === undefined) throw new Error(`${name} does not run`);
    return running;
  }
}

async function inTime<T>(what: string, work: Promise<T>, limitMs: number, failed: AbortSignal): Promise<T> {
  const over = new AbortController();
  const late = sleep(limitMs, undefined, { signal: AbortSignal.any([over.signal, failed]) }).then(
    () => Promise.reject(new Error(`${what}: not within ${limitMs} ms`)),
    () => Promise.reject(failed.aborted ? (failed.reason as Error) : new Error(`${what}: given up`)),
  );
  try {
    return await Promise.race([work, late]);
  } finally {
    over.abort();
    late.catch(() => undefined);
  }
}
