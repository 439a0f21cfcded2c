import { CoterieError, invalid } from '@coterie/errors';
import { checkOptionNames, isPlainObject, shown } from '@coterie/kv';
import type { Peer } from '@coterie/peer';
import { testDateMs } from './system-turn.js';
import { TestMembers } from './test-members.js';

/** Options of {@link createTestCluster}. */
export interface TestClusterOptions<Size extends number = number> {
  /** The number of peers, 1 to 9. Default 3. */
  size?: Size | undefined;
  /** The wall-clock time at the start, as a date or in ms since 1970. Default: `Date.now()`. */
  now?: Date | number | undefined;
}

/**
 * Peers in memory, on virtual time. Its methods can be called without the object. See
 * `docs/guides/testing-your-code.md`.
 */
export interface TestCluster<Size extends number = number> extends AsyncDisposable {
  /** The peers `a`, `b`, `c` and so on. `restart` replaces an element. */
  readonly peers: Size extends 3 ? readonly [Peer, Peer, Peer] : readonly [Peer, ...Peer[]];
  /** The virtual wall-clock time, in ms since 1970. */
  readonly now: () => number;
  /**
   * Moves time forward, and runs everything that becomes due, in order.
   *
   * - It waits up to one real second for a cron handler. It stops waiting once a call needs the clock to move, for
   *   example to elect a leader, or to reach a `timeoutMs` that began during the run.
   * - A call without a quorum that starts during an `advance` does not move the clock by itself. It may need another
   *   `advance`, and may time out late.
   * - An endless loop of calls does not keep it from finishing. But an endless loop of `put` or `add` can make another
   *   peer's `update` of that key fail with `ERR_CONFLICT`.
   */
  readonly advance: (ms: number) => Promise<void>;
  /** Drops all messages to and from a peer, until `heal`. */
  readonly isolate: (name: string) => void;
  /** Reconnects all isolated peers. */
  readonly heal: () => void;
  /** Kills a peer. It keeps its data and releases nothing. Its calls reject with `ERR_CLOSED`. */
  readonly crash: (name: string) => Promise<void>;
  /**
   * Starts a peer again from its data, and waits until it is ready if it has a quorum. A running peer closes first.
   * In a cluster of one, TTLs pause while the peer is down, unlike those of a peer on disk.
   */
  readonly restart: (name: string) => Promise<Peer>;
  /** Closes all peers. Idempotent. */
  readonly close: () => Promise<void>;
}

const allNames = 'abcdefghi';
/** Two heartbeats, in which a new cluster raises its feature level. */
const levelMs = 200;

/**
 * Starts a cluster for an application's tests, and resolves when all peers are ready. It uses no port and no file.
 * Recipes on its peers use its virtual clock.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also from the cluster's methods; ERR_CLOSED from those after `close`
 */
export async function createTestCluster<Size extends number = 3>(
  opts?: TestClusterOptions<Size>,
): Promise<TestCluster<Size>> {
  if (opts !== undefined && !isPlainObject(opts)) throw invalid('options', `must be an object, not ${shown(opts)}`);
  checkOptionNames('', opts ?? {}, { size: true, now: true });
  const { size = 3, now = testDateMs() } = (opts ?? {}) as TestClusterOptions;
  if (!Number.isInteger(size) || size < 1 || size > allNames.length)
    throw invalid('size', `must be a whole number from 1 to ${allNames.length}, not ${shown(size)}`);
  const startMs = typeof now === 'string' || now === null ? NaN : new Date(now).getTime();
  if (!(startMs >= 0)) throw invalid('now', `must be a date or a number of ms since 1970, not ${shown(now)}`);

  const names = allNames.slice(0, size).split('');
  const members = new TestMembers(names);
  await Promise.all(names.map((_, at) => members.start(at)));
  await Promise.all(members.peers.map((peer) => peer.ready()));
  await members.time.advance(levelMs);
  members.time.epochMs = startMs - members.time.now;
  return clusterOf(members, names) as unknown as TestCluster<Size>;
}

function clusterOf(members: TestMembers, names: readonly string[]) {
  const { time, processes, peers } = members;
  let closing: Promise<void> | undefined;
  const assertOpen = (): void => {
    if (closing !== undefined) throw new CoterieError('ERR_CLOSED', { message: 'the test cluster is closed' });
  };
  const indexOf = (name: string): number => {
    assertOpen();
    if (!names.includes(name)) throw invalid('name', `must be one of ${names.join(', ')}, not ${shown(name)}`);
    return names.indexOf(name);
  };
  /** The restarts that wait for their peer. Each ends if it has no quorum. */
  const restarts = new Set<() => void>();
  const inject = (fault: () => void): Promise<void> =>
    time.fault(() => {
      fault();
      for (const check of restarts) check();
    });
  const heal = (): void => void time.fault(() => members.heal());
  const closeAll = async (): Promise<void> => {
    heal();
    await Promise.all(processes.map((each) => each.close()));
    time.close();
  };
  const close = (): Promise<void> => (closing ??= closeAll());
  return {
    peers,
    now: () => time.wallMs,
    heal,
    close,
    [Symbol.asyncDispose]: close,
    async advance(ms: number): Promise<void> {
      assertOpen();
      if (!Number.isFinite(ms) || ms < 0) throw invalid('ms', `must be a finite number from 0, not ${shown(ms)}`);
      await time.advance(ms);
    },
    isolate(name: string): void {
      const at = indexOf(name);
      void inject(() => members.isolate(at));
    },
    async crash(name: string): Promise<void> {
      const at = indexOf(name);
      await inject(() => processes[at]!.crash());
    },
    async restart(name: string): Promise<Peer> {
      const at = indexOf(name);
      const old = processes[at]!;
      await old.close();
      if (processes[at] === old) await members.start(at);
      if (!members.quorum.includes(processes[at]!)) return peers[at]!;
      let check = (): void => undefined;
      const lost = new Promise<void>((resolve) => {
        check = () => {
          if (!members.quorum.includes(processes[at]!)) resolve();
        };
      });
      restarts.add(check);
      await Promise.race([peers[at]!.ready(), lost]).finally(() => restarts.delete(check));
      return peers[at]!;
    },
  };
}
