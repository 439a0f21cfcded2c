import { CoterieError } from '@coterie/errors';
import { SeededRandom } from '@coterie/raft/testing';
import type { ClientHost } from '../clients/client-host.js';
import { NotedLeases } from '../clients/noted-leases.js';
import type { RunUntil } from '../run-until.js';
import type { SimWorld } from '../sim-world.js';
import { ConfigLedger } from './config-ledger.js';
import { ConfigProcess } from './config-process.js';
import { Editors } from './editors.js';
import { Followers } from './followers.js';

/** Rounds of edits in a run of any length. The audit log only grows, and every snapshot has to carry it. */
const roundsPerRun = 30;
/** The limit for each step on a healthy cluster, in ms. */
const waitLimitMs = 60_000;
const retryMs = 200;

/** Faults may fail any call, but never by making its arguments invalid or by damaging a record. */
const isExpected = (error: unknown): boolean =>
  error instanceof CoterieError &&
  error.code !== 'ERR_INVALID_ARGUMENT' &&
  !error.message.includes('the configuration record');

/**
 * The live configuration workload: concurrent editors, and clients in every process.
 *
 * Its reports start with `config`, and compare what clients and views show with the store: the `order` of changes,
 * items of `mixed` releases, `gray` assignment, the `audit` chain, each edit's `conflict` or `outcome`, an unexpected
 * `error`, and `convergence`. `runSeed` runs it only with `config: true`.
 */
export class SimConfig {
  readonly #world: SimWorld;
  readonly #random: SeededRandom;
  readonly #leases: NotedLeases;
  readonly #ledger: ConfigLedger;
  readonly #editors: Editors;
  readonly #followers: Followers;
  readonly #apps = new WeakMap<ClientHost, ConfigProcess>();
  readonly #calls = new Set<{ readonly app: ConfigProcess }>();
  readonly #roundMs: number;

  constructor(world: SimWorld, seed: number) {
    this.#world = world;
    this.#random = new SeededRandom(Math.imul(seed, 0x9e3779b1) ^ 0xc0f1);
    this.#leases = new NotedLeases(world);
    this.#ledger = new ConfigLedger(world);
    this.#editors = new Editors(world, this.#ledger);
    this.#followers = new Followers(world, this.#ledger);
    this.#roundMs = Math.ceil(world.parameters.simulatedMs / roundsPerRun);
    world.counts.declare(['config client converged']);
    this.#scheduleRound();
  }

  /** On the healed cluster: every call ends, every client gets a last release, and closing leaves nothing behind. */
  async finish(runUntil: RunUntil): Promise<void> {
    const world = this.#world;
    const reach = async (condition: () => boolean, problem: () => string): Promise<boolean> => {
      if (world.problems.length > 0) return false;
      if (await runUntil(condition, waitLimitMs)) return true;
      if (world.problems.length === 0) world.report(`config convergence: ${problem()}`);
      return false;
    };
    const busy = (): string[] => [...this.#calls].flatMap(({ app: { member } }) => (member.dead ? [] : member.name));
    const idle = (what: string): Promise<boolean> =>
      reach(
        () => busy().length === 0,
        () => `${what} does not end at ${busy().join(', ')}`,
      );
    // Visits last for up to four rounds.
    await runUntil(() => busy().length === 0, 4 * this.#roundMs);
    if (!(await idle('a call'))) return;

    const apps = world.clientHosts.map((host) => this.#appOf(host));
    const last = this.#random.pick(apps);
    this.#startUntilDone(last, () => this.#editors.publish(last, this.#random));
    if (!(await idle('the last change'))) return;
    // This also leaves the ledger unsettled until it has recorded the last change.
    this.#startUntilDone(last, () => this.#editors.verifyAudit(last));
    if (!(await idle('the last verification'))) return;
    const converged = await reach(
      () => this.#ledger.settled && this.#lagging().length === 0,
      () => `after change ${this.#ledger.sequence}, ${this.#lagging().join(', ')}`,
    );
    if (!converged) return;
    for (const { observe } of this.#followers.open) observe();
    world.counts.add('config client converged', this.#followers.open.length);

    for (const app of apps) this.#start(app, () => app.close());
    if (!(await idle('closing'))) return;
    const timers = (): number => apps.reduce((sum, app) => sum + app.timers, 0);
    await reach(
      () => timers() + this.#ledger.reports.length === 0,
      () => `${timers()} timers and ${this.#ledger.reports.length} instance reports remain after closing`,
    );
    this.#editors.checkOutcomes();
  }

  /** Describes the clients that are stale, behind the store, or not listed with their release. */
  #lagging(): string[] {
    const { sequence, reports } = this.#ledger;
    return this.#followers.open.flatMap(({ app, client, listed }) => {
      const who = `${client.instanceId} at ${app.member.name}`;
      if (client.stale) return `${who} is stale`;
      if (client.sequence !== sequence) return `${who} is at change ${client.sequence}`;
      const reported = reports.some(
        ({ instanceId, version }) => instanceId === client.instanceId && version === client.release?.version,
      );
      return listed && !reported ? `${who} is not listed with its release` : [];
    });
  }

  #scheduleRound(): void {
    const { time, parameters } = this.#world;
    const random = this.#random;
    time.schedule(1 + random.nextInt(2 * this.#roundMs), () => {
      if (time.now >= parameters.simulatedMs) return;
      this.#scheduleRound();
      const apps = this.#world.clientHosts.filter(({ process }) => !process.paused).map((host) => this.#appOf(host));
      if (apps.length === 0) return;
      // The editors of a round start at the same moment, so that they compete for the head.
      for (let n = 1 + random.nextInt(parameters.configEditors); n > 0; n--) {
        const app = random.pick(apps);
        this.#start(app, () => this.#editors.act(app, random));
      }
      const app = random.pick(apps);
      const resident = this.#followers.open.some((follower) => follower.app === app);
      this.#start(app, () =>
        resident
          ? this.#followers.visit(app, random, random.nextInt(4 * this.#roundMs))
          : this.#followers.add(app, random),
      );
    });
  }

  #appOf(host: ClientHost): ConfigProcess {
    const app = this.#apps.get(host) ?? new ConfigProcess(this.#world, host, this.#leases.engine(host), this.#random);
    this.#apps.set(host, app);
    return app;
  }

  #start(app: ConfigProcess, act: () => Promise<unknown>): void {
    const call = { app };
    this.#calls.add(call);
    void this.#succeeds(act).then(() => this.#calls.delete(call));
  }

  #startUntilDone(app: ConfigProcess, act: () => Promise<unknown>): void {
    this.#start(app, async () => {
      while (!(await this.#succeeds(act))) await app.rest(retryMs);
    });
  }

  async #succeeds(act: () => Promise<unknown>): Promise<boolean> {
    try {
      await act();
      return true;
    } catch (error) {
      if (!isExpected(error))
        this.#world.report(`config error: ${error instanceof Error ? error.stack : String(error)}`);
      return false;
    }
  }
}
