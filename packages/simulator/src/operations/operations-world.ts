import { firstFeatureLevel, lowestServedLevel } from '@coterie/kv/commands';
import { CoterieError } from '@coterie/errors';
import type { PeerParts } from '@coterie/peer/parts';
import type { NodeId } from '@coterie/raft';
import { AddressSpace, AddressTransport } from '../membership/address-transport.js';
import { noChecks, type MemberChecks, type SimMember } from '../sim-member.js';
import { SimWorld } from '../sim-world.js';
import type { OperationsRun } from './draw-operations.js';
import { Histories, type History } from './histories.js';
import type { OperationsParameters } from './operations-parameters.js';

/** A peer's options, as the operator has written them. Each start reads them again. */
export interface Settings {
  /** `cluster.peers`, by name. */
  readonly listed: readonly string[];
  /** `cluster.join`, by name. */
  readonly join: readonly string[] | undefined;
  /** The highest feature level of the installed build. */
  readonly featureLevel: number;
}

/** Large values have keys from here on, which the checks do not read. */
export const largePrefix = '~large/';

const pollMs = 20;
/** A supervisor restarts a crashed process within one of these times. */
const restartWithinMs = [50, 1000, 3000];
/** Autopilot's `deadAfterMs`, and the join timeout, in election timeouts. */
export const deadAfterTimeouts = 6;
const joinTimeouts = 20;

/** Machines with fixed names and addresses, on which an operator runs one cluster after another. */
export class OperationsWorld extends SimWorld {
  protected override readonly oneHistory = false;
  readonly operations: OperationsParameters;
  readonly histories = new Histories((problem) => this.report(problem));
  readonly settings = new Map<string, Settings>();
  /** The machines whose process is restarted when it ends. */
  readonly supervised = new Set<string>();
  /** The member that each machine's disk holds. */
  readonly #disks = new Map<string, { readonly history: History; readonly id: NodeId }>();
  protected readonly space = new AddressSpace(this.network, this.time, this.random.chance(0.5));

  constructor(seed: number, parameters: OperationsRun) {
    // A restore accepts other addresses than loopback only with a secret. Nothing is dialed for real.
    super(seed, parameters, (name) => `ws://127.0.0.1:${7000 + name.charCodeAt(0)}`);
    this.operations = parameters.operations;
    this.names.forEach((name, i) => {
      this.links.set(name, i + 1);
      this.space.machines.set(this.peers[name]!, i + 1);
    });
    this.events.on('raft', (member, event) => this.histories.onEvent(member, event));
    this.events.on('boot', (member) => {
      void this.#followChanges(member);
      void member.engine.stopped(null, {}).then(({ reason, error }) => {
        if (reason === 'failed' && !member.dead) this.report(`stopped: ${member.name}: ${error?.message}`);
      });
    });
    this.events.on('death', ({ name }) => {
      this.time.schedule(this.random.nextInt(this.random.pick(restartWithinMs)), () => {
        if (this.supervised.has(name)) this.bootIfDown(name);
      });
    });
  }

  urlsOf(names: readonly string[]): Readonly<Record<string, string>> {
    return Object.fromEntries(names.map((name) => [name, this.peers[name]!]));
  }

  override boot(name: string): SimMember {
    const { electionTimeoutMs } = this.parameters.options;
    const autopilot = { voters: undefined, minVoters: 3, deadAfterMs: deadAfterTimeouts * electionTimeoutMs };
    return this.start(name, this.#checks, {
      transport: (process) => new AddressTransport(this.space, this.links.get(name)!, process),
      parts: () => ({
        ...this.optionsOf(name),
        joinTimeoutMs: joinTimeouts * electionTimeoutMs,
        autopilot: this.operations.autopilot ? autopilot : undefined,
      }),
    });
  }

  protected optionsOf(name: string): Partial<PeerParts> {
    const { listed, join, featureLevel } = this.settings.get(name)!;
    // Releases up to 0.9.0 serve at any level.
    const build =
      featureLevel > lowestServedLevel ? { featureLevel } : { featureLevel, servedLevel: firstFeatureLevel };
    return { ...build, peers: this.urlsOf(listed), join: join && (() => Object.values(this.urlsOf(join))) };
  }

  /** Empties the data directory of a machine on which nothing runs. */
  empty(name: string): void {
    const disk = this.#disks.get(name);
    this.note(`empty ${name}`);
    this.machines.get(name)!.wipe();
    this.#disks.delete(name);
    if (disk === undefined) return;
    disk.history.lost.add(disk.id);
    this.histories.checkQuorum(disk.history);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.time.schedule(ms, resolve));
  }

  /** Has no timeout: the run's deadline reports a step that never ends. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await this.sleep(pollMs);
  }

  /** The result of a call in a process. Undefined if the call fails or the process ends first. */
  async attempt<T>(host: Pick<SimMember, 'name' | 'dead'>, call: Promise<T>): Promise<{ value: T } | undefined> {
    let open = true;
    const ended = call.then(
      (value) => ({ value }),
      (error: unknown) => {
        this.checkError(host, error);
        return undefined;
      },
    );
    const died = this.until(() => host.dead || !open).then(() => undefined);
    return Promise.race([ended, died]).finally(() => (open = false));
  }

  /** Any call may fail under faults, but only with an error that they explain. */
  checkError({ name, dead }: Pick<SimMember, 'name' | 'dead'>, error: unknown): void {
    if (dead) return;
    // A joining peer reports another list if a message from before the restore arrives late.
    if (String(error).includes('cluster.peers differs')) return;
    const explained = error instanceof CoterieError && !['ERR_INVALID_ARGUMENT', 'ERR_CORRUPT'].includes(error.code);
    if (!explained) this.report(`error: a call at ${name} fails with ${String(error)}`);
  }

  readonly #checks: MemberChecks = {
    ...noChecks,
    watchLog: (member, log, { uid, memberId }) => {
      if (!member.dead) this.#disks.set(member.name, { history: this.histories.opened(member, uid!), id: memberId! });
      return log;
    },
  };

  /** Passes the changes that a process applies to the checks. A new watch follows when its replica is replaced. */
  async #followChanges(member: SimMember): Promise<void> {
    const request = { prev: true, initial: false, progress: false, overflow: 'resume' } as const;
    while (!member.dead) {
      const { replica } = member.engine;
      try {
        const stream = replica?.machine.watch({ ...request, ranges: [{ start: '', end: largePrefix }] });
        for (let batches = await stream?.next(); batches !== undefined; batches = await stream?.next())
          for (const event of batches.flatMap(({ events }) => events))
            this.histories.changed(this.histories.of(replica!.identity.uid!), event, this.time.now);
      } catch (error) {
        this.checkError(member, error);
      }
      await this.sleep(5 * pollMs);
    }
  }
}
