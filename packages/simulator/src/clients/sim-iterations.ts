import { CoterieError } from '@coterie/errors';
import type { RawEntry } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import type { ChangeLog } from '../checks/change-log.js';
import type { SimWorld } from '../sim-world.js';
import type { ClientHistory } from './client-history.js';
import type { ClientHost } from './client-host.js';
import { clientKeys } from './sim-clients.js';

/** Long enough for several checkpoints. */
const pauseMsMax = 5000;

interface Iteration {
  readonly member: string;
  readonly revision: number;
  /** In ascending order. */
  readonly seen: readonly string[];
}

const describe = (key: string, revision: number, value: string | undefined): string => `${key}@${revision}=${value}`;

/** Iterations that stay open while checkpoints overwrite their keys. Each must show exactly its revision. */
export class SimIterations {
  readonly #world: SimWorld;
  readonly #history: ClientHistory;
  readonly #random: SeededRandom;
  readonly #finished: Iteration[] = [];

  constructor(world: SimWorld, history: ClientHistory, seed: number) {
    this.#history = history;
    this.#world = world;
    this.#random = new SeededRandom(seed * 37 + 0x320);
    world.counts.declare(['slow iteration finished']);
    for (let i = this.#random.pick([0, 1, 3]); i > 0; i--) this.#next();
  }

  check(log: ChangeLog, report: (problem: string) => void): void {
    for (const { member, revision, seen } of this.#finished) {
      if (revision >= log.next) continue;
      const expected = clientKeys.flatMap((key) => {
        const state = log.state(key, revision);
        return state === undefined ? [] : [describe(key, state.revision, state.value)];
      });
      const wrong = [...seen, undefined].findIndex((entry, at) => entry !== expected[at]);
      if (wrong < 0) continue;
      const [got, wanted] = [seen, expected].map((entries) => entries[wrong]?.slice(0, 40) ?? 'the end');
      report(`iteration: ${member} shows ${got} at revision ${revision}, not ${wanted}`);
    }
  }

  #next(): void {
    const { time, parameters } = this.#world;
    const pauseMs = 1 + this.#random.nextInt(pauseMsMax);
    time.schedule(1 + this.#random.nextInt(1000), () => {
      if (time.now + pauseMs >= parameters.simulatedMs) return;
      const hosts = this.#world.clientHosts.filter(({ applied }) => applied?.revision !== Infinity);
      if (hosts.length > 0) void this.#iterate(this.#random.pick(hosts), pauseMs);
      time.schedule(pauseMs, () => this.#next());
    });
  }

  async #iterate(member: ClientHost, pauseMs: number): Promise<void> {
    const revision = member.applied?.revision ?? this.#world.recorder.log.next - 1;
    const reverse = this.#random.chance(0.5);
    const range = { start: 'key/', end: 'key0' };
    const stream = member.engine.iterate({ range, reverse, revision });
    await new Promise<void>((wake) => this.#world.time.schedule(pauseMs, wake));
    if (member.dead) return;
    try {
      const entries: RawEntry[] = [];
      for (let page = await stream.next(); page !== undefined; page = await stream.next()) {
        entries.push(...page);
        for (const { modRevision } of page) this.#history.show(member, modRevision);
      }
      const seen = entries.map(({ key, modRevision, value }) =>
        describe(key, modRevision, Buffer.from(value).toString()),
      );
      this.#finished.push({ member: member.name, revision, seen: reverse ? seen.reverse() : seen });
      this.#world.counts.add('slow iteration finished');
    } catch (error) {
      if (!(error instanceof CoterieError)) this.#world.report(`iteration: it ended with ${String(error)}`);
    }
  }
}
