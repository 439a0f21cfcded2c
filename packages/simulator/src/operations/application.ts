import { CoterieError } from '@coterie/errors';
import type { SeededRandom } from '@coterie/raft/testing';
import { RecipeProcess } from '../recipes/recipe-process.js';
import type { RemoteHost } from '../remote/remote-host.js';
import { ttlPrefix, type History } from './histories.js';
import { largePrefix, type OperationsWorld } from './operations-world.js';

/** The keys that are written once, and must survive. */
export const writtenPrefix = 'written/';

export const applicationCounts: readonly string[] = [
  'lock acquired',
  'lock lost',
  'key with a TTL written',
  'large value written',
  'change watched',
  'watch ended by a new history',
  'client moved to a new history',
];

const callTimeoutMs = 3000;
const largeBytes = 256 * 1024;
/** Together they exceed a client's send window of 8 MiB. */
const burstWrites = 36;

/** The calls of all applications, as a report counts them. */
export type Tally = Record<'operations' | 'acked' | 'unknown' | 'reads', number>;

/** A process that uses the production client for writes, a watch and a lock, for as long as it lives. */
export class Application {
  /** The revision up to which the current watch has delivered. */
  watched = 0;
  readonly host: RemoteHost;
  readonly #world: OperationsWorld;
  readonly #random: SeededRandom;
  readonly #tally: Tally;
  readonly #process: RecipeProcess;

  constructor(world: OperationsWorld, host: RemoteHost, random: SeededRandom, tally: Tally) {
    const { engine } = host;
    this.host = host;
    this.#world = world;
    this.#random = random;
    this.#tally = tally;
    this.#process = new RecipeProcess(world, host, engine, world.operations.ttlMs, random, (leases) =>
      engine.trackLeases(leases),
    );
    engine.pool.history.onReplaced(() => world.counts.add('client moved to a new history'));
    for (const work of [() => this.#writeAny(), () => this.#lock(), () => this.#watch()]) void this.#repeat(work);
  }

  async write(): Promise<{ readonly history: History; readonly revision: number }> {
    const key = `${writtenPrefix}${this.#tally.operations++}`;
    const { revision } = await this.#process.kv.put(key, 'value', { timeoutMs: callTimeoutMs });
    const history = this.#history;
    history.writes.set(key, revision);
    this.#tally.acked++;
    return { history, revision };
  }

  async burst(): Promise<void> {
    await Promise.all(Array.from({ length: burstWrites }, () => this.#writeLarge(largeBytes)));
  }

  /** The history that has answered the call that just resolved. */
  get #history(): History {
    const { histories } = this.#world;
    // A member that has just joined may answer before it reports its history.
    const uid = this.host.engine.pool.report?.history?.uid;
    return uid === undefined ? histories.current : histories.of(uid);
  }

  async #repeat(work: () => Promise<void>): Promise<void> {
    for (;;) {
      await this.#process.rest(this.#random.nextInt(this.#world.parameters.paceMs));
      await work().catch((error: unknown) => this.#failed(error));
    }
  }

  #failed(error: unknown): void {
    if (error instanceof CoterieError && error.outcome === 'unknown') this.#tally.unknown++;
    this.#world.checkError(this.host, error);
  }

  async #writeAny(): Promise<void> {
    const { time, counts, operations } = this.#world;
    const draw = this.#random.next();
    if (draw < 0.05) await this.#writeLarge(largeBytes / 4);
    else if (draw < 0.6) await this.write();
    else {
      // Log time is rounded down to whole milliseconds.
      const key = `${ttlPrefix}${Math.floor(time.now + operations.ttlMs) - 1}/${this.#tally.operations++}`;
      await this.#process.kv.put(key, '', { ttlMs: operations.ttlMs, timeoutMs: callTimeoutMs });
      counts.add('key with a TTL written');
    }
  }

  async #writeLarge(bytes: number): Promise<void> {
    this.#tally.operations++;
    await this.#process.kv.put(`${largePrefix}${this.#random.nextInt(2)}`, 'x'.repeat(bytes)).then(
      () => this.#world.counts.add('large value written'),
      (error: unknown) => this.#failed(error),
    );
  }

  async #lock(): Promise<void> {
    const { counts, histories, operations } = this.#world;
    this.#tally.operations++;
    const lock = await this.#process.locks.mutex('lock').acquire({ timeoutMs: callTimeoutMs });
    histories.granted(this.#history, this.host.name, lock);
    counts.add('lock acquired');
    await this.#process.rest(this.#random.nextInt(this.#random.pick([200, 200, operations.ttlMs])));
    if (!lock.held) counts.add('lock lost');
    await lock.release();
  }

  /** A watch delivers each acknowledged write once and in order, and ends with the history in which it began. */
  async #watch(): Promise<void> {
    const world = this.#world;
    const { name, engine } = this.host;
    this.watched = 0;
    const watch = this.#process.kv.watch({ prefix: writtenPrefix });
    this.watched = (await watch.ready).revision;
    const { writes } = this.#history;
    const { epoch } = engine.pool.history;
    try {
      for await (const { revision } of watch) {
        const missed = [...writes.values()].find((each) => each > this.watched && each < revision);
        if (revision <= this.watched || missed !== undefined || engine.pool.history.epoch !== epoch)
          world.report(`watch: ${name} gets revision ${revision} after ${this.watched}; missed: ${missed ?? 'none'}`);
        this.watched = revision;
        world.counts.add('change watched');
      }
    } catch (error) {
      if (engine.pool.history.epoch === epoch) throw error;
      world.counts.add('watch ended by a new history');
    }
  }
}
