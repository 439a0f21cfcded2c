import type { CoterieError } from '@coterie/errors';
import { loggerFor } from '@coterie/kv';
import { memoryPorts } from '@coterie/mvcc/parts';
import { completeNodeOptions, MemoryNetwork, type Transport } from '@coterie/raft';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { InlineWalRunner } from '@coterie/wal';
import { MemoryDisk } from '@coterie/wal/testing';
import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { inspect } from 'node:util';
import type { StateMachineOptions } from '../src/api.js';
import { Member } from '../src/member.js';
import type { Identity } from '../src/roster.js';

interface Process {
  readonly transport: Transport;
  member?: Member<number>;
  /** The state: all commands, in order. */
  list: string[];
  dead: boolean;
}

/** Members on simulated disks, network and time, with a record of everything that they apply and answer. */
export class World {
  readonly time = new VirtualTime();
  readonly random: SeededRandom;
  readonly network: MemoryNetwork;
  readonly disks = new Map<string, MemoryDisk>();
  readonly running = new Map<string, Process>();
  /** The command that was first applied at each position. */
  readonly history: string[] = [];
  readonly acknowledged = new Map<string, number>();
  readonly #notApplied: string[] = [];
  readonly #violations: string[] = [];
  readonly #founders = new Set<string>();
  readonly #schedule = (ms: number, fn: () => void): void => this.time.schedule(ms, fn);
  /** How long a transport takes to start, as when it derives a key or opens a tunnel. */
  listenMs = 0;
  #proposed = 0;

  constructor(
    seed: number,
    readonly names = ['a', 'b', 'c'],
  ) {
    this.random = new SeededRandom(seed);
    this.network = new MemoryNetwork({ schedule: this.#schedule, random: this.random, faults: { maxLatencyMs: 4 } });
    for (const name of names) this.wipe(name);
  }

  member(name: string): Member<number> {
    return this.running.get(name)!.member!;
  }

  state(name: string): string | undefined {
    return this.running.get(name)?.member?.status().state;
  }

  identity(name: string): Identity | undefined {
    const disk = this.disks.get(name)!;
    if (!disk.files.exists('data/IDENTITY')) return undefined;
    return JSON.parse(Buffer.from(disk.contentOf('data/IDENTITY')).toString().split('\n')[0]!) as Identity;
  }

  async start(name: string, more: Partial<StateMachineOptions<number>> = {}): Promise<void> {
    this.crash(name, 'kill');
    const disk = this.disks.get(name)!;
    const own: Process = { transport: this.network.transport(), list: [], dead: false };
    this.running.set(name, own);
    const listen = own.transport.start.bind(own.transport);
    if (this.listenMs > 0) own.transport.start = (handler) => listen(handler).then(() => this.run(this.listenMs));
    const time = this.time.process(() => own.dead || disk.stopped);
    const schedule = (ms: number, fn: () => void): void => this.#schedule(ms, () => time.run(fn));
    const options: StateMachineOptions<number> = {
      name,
      dataDir: 'data',
      listen: { port: 0 },
      cluster: { id: 'test', peers: Object.fromEntries(this.names.map((each) => [each, `memory:${each}`])) },
      requestTimeoutMs: 1000,
      limits: { snapshotEntries: 5 },
      apply: (bytes) => {
        const [command, at] = [bytes.toString(), own.list.length];
        if (own.member === undefined) this.#violations.push(`${name} applies before it is open`);
        if ((this.history[at] ??= command) !== command) this.#violations.push(`${name} diverges at ${at}`);
        return own.list.push(command) - 1;
      },
      snapshot: () => JSON.stringify(own.list),
      restore: (bytes) => (own.list = JSON.parse(bytes.toString()) as string[]),
      ...more,
    };
    const ports = {
      ...memoryPorts((fn) => schedule(0, fn)),
      dir: 'data',
      files: disk.files,
      segmentBytes: 4096,
      newRunner: () => new InlineWalRunner({ fs: disk.files, schedule }),
    };
    own.member = await Member.open(options, ports, {
      clock: time.clock,
      turns: time.turns,
      wall: { wallMs: () => 0 },
      random: this.random,
      transport: own.transport,
      logger: loggerFor(false),
      // Without trailing entries, a member that lags soon needs a snapshot.
      options: completeNodeOptions({ electionTimeoutMs: 100, heartbeatMs: 20, trailingEntries: 0 }),
    });
  }

  async startAll(more: Partial<StateMachineOptions<number>> = {}): Promise<this> {
    for (const name of this.names) await this.start(name, more);
    await this.ready();
    return this;
  }

  /** Kills a process, or cuts its power. */
  crash(name: string, how = this.random.pick(['crash', 'kill'] as const)): void {
    const own = this.running.get(name);
    if (own === undefined) return;
    this.#noteFounders();
    own.dead = true;
    void own.transport.close();
    this.running.delete(name);
    this.disks.get(name)![how]();
  }

  wipe(name: string): void {
    this.crash(name);
    this.disks.set(name, new MemoryDisk({ random: this.random, schedule: this.#schedule }));
  }

  isolate(name: string): void {
    const ids = (names: string[]): number[] => names.flatMap((each) => this.identity(each)?.id ?? []);
    this.network.partition(ids([name]), ids(this.names.filter((each) => each !== name)));
  }

  /** Proposes a new command and reads, if the member runs. */
  load(name: string): void {
    const own = this.running.get(name);
    const [command, applied] = [`command ${this.#proposed++}`, this.history.length];
    own?.member?.propose(command).then(
      (at) => this.acknowledged.set(command, at),
      (error: unknown) => (error as CoterieError).outcome === 'unknown' || this.#notApplied.push(command),
    );
    own?.member?.read().then(
      () => own.list.length >= applied || this.#violations.push(`a stale read on ${name}`),
      () => undefined,
    );
  }

  async run(ms: number): Promise<void> {
    const end = this.time.now + ms;
    while (this.time.step(end)) await Promise.resolve();
    // No promise of a process may outlive its crash.
    await setImmediate();
  }

  async until(done: () => boolean): Promise<void> {
    for (let ms = 0; ms < 20_000 && !done(); ms += 10) await this.run(10);
    if (!done())
      assert.fail(
        inspect(
          [...this.running].map(([name, own]) => [name, own.member?.status()]),
          { depth: 4 },
        ),
      );
  }

  ready(names = this.names): Promise<void> {
    return this.until(() => names.every((name) => this.state(name) === 'ready'));
  }

  /** Lets time pass until the promise settles. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    void Promise.allSettled([promise]).then(() => (settled = true));
    await this.until(() => settled);
    return promise;
  }

  checkSafety(): void {
    this.#noteFounders();
    assert.deepEqual(this.#violations, []);
    assert.ok(this.#founders.size <= 1, 'only one set of founders runs');
    assert.equal(new Set(this.history).size, this.history.length, 'no command is repeated');
    for (const [command, at] of this.acknowledged) assert.equal(this.history[at], command);
    for (const command of this.#notApplied) assert.ok(!this.history.includes(command), `${command} was applied`);
  }

  /** Checks that every member accepts a command and has the whole history. */
  async check(): Promise<void> {
    await this.run(300);
    await this.ready();
    for (const name of this.names) await this.settle(this.member(name).propose(`last ${this.#proposed++}`));
    for (const name of this.names) {
      await this.settle(this.member(name).read());
      assert.deepEqual(this.running.get(name)!.list, this.history);
    }
    this.checkSafety();
  }

  #noteFounders(): void {
    for (const name of this.running.keys()) {
      const identity = this.identity(name);
      if (identity?.bootstrapped) this.#founders.add(String(identity.founders));
    }
  }
}
