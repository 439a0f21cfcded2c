import { invalid } from '@coterie/errors';
import type { Clock } from '@coterie/raft';
import { DataDir } from '../data-dir/data-dir.js';
import { diskPorts, memoryPorts } from '../data-dir/data-dir-ports.js';
import { heldLevel } from '@coterie/kv/commands';
import {
  checkDirectoryOrMemory,
  checkMethods,
  checkOptionNames,
  inMemory,
  isPlainObject,
  kindOf,
  loggerFor,
  resolveKvLimits,
  systemScheduler,
  type KvLimits,
  type Logger,
} from '@coterie/kv';
import type { Durability } from './local-log.js';
import { resolveStoreLimits } from './local-limits.js';
import { LocalStore, type KvStore } from './local-store.js';
import { StoreEngine } from './store-engine.js';
import type { StoreLimitsOption } from './store-limits-option.js';
import { resolveMemory } from '@coterie/store';
import { inRootContext, memoryLimitBytes, SystemClock, systemRandom, systemWall } from '@coterie/system';

/** Options of {@link openStore}. `undefined` selects the default. */
export interface OpenStoreOptions extends StoreLimitsOption {
  /**
   * The data directory, created if it does not exist. One process can use it at a time. With `':memory:'`, all data
   * is in memory, and is lost when the store closes.
   */
  readonly dir: string;
  /**
   * When a write resolves.
   *
   * - `'fsync'` (default): once it is on disk.
   * - `'os'`: once the operating system has it. The sync follows within about a second. A process crash loses nothing,
   *   but a power failure may lose the latest writes.
   */
  readonly durability?: Durability | undefined;
  /**
   * The default `timeoutMs` of reads and writes. Default 10,000. If this option is unset, the timeout of a queued write
   * restarts whenever a write ahead of it completes.
   */
  readonly requestTimeoutMs?: number | undefined;
  /** `close()` always resolves within this many ms. Default 5,000. */
  readonly closeTimeoutMs?: number | undefined;
  /**
   * Caps the feature level, so that an older build can still open the directory. A level already reached is never
   * lowered. Default: the newest level that this build supports.
   */
  readonly featureLevelMax?: number | undefined;
  /**
   * The memory for caches and buffers, at least 64 MiB (`docs/operations/sizing.md`). Default: an eighth of the
   * container's limit or the machine's memory, from 64 to 512 MiB.
   */
  readonly memoryBytes?: number | undefined;
  /** Without a logger, problems that need an operator become process warnings. `false` turns those off. */
  readonly logger?: Logger | false | undefined;
  /** Monotonic time, in ms. Default: `performance.now` and timers. */
  readonly clock?: Clock | undefined;
}

const known: Readonly<Record<keyof OpenStoreOptions, true>> = {
  dir: true,
  durability: true,
  requestTimeoutMs: true,
  closeTimeoutMs: true,
  featureLevelMax: true,
  memoryBytes: true,
  logger: true,
  clock: true,
  limits: true,
};

/**
 * Opens a single-process store. It has the same `Kv` API as a peer, with its own write-ahead log and no cluster.
 *
 * Resolves once the log is replayed. The directory stays locked until `close()`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT before anything is opened; ERR_DATA_DIR_IN_USE, or ERR_DATA_DIR_MISMATCH
 *   for a peer's directory, before anything is written; ERR_CORRUPT, ERR_STORAGE
 */
export async function openStore(options: OpenStoreOptions): Promise<KvStore> {
  const open = await inRootContext(() => openStoreEngine(options));
  return new LocalStore({ ...open, closeTimeoutMs: options.closeTimeoutMs ?? 5000 });
}

/** A store's engine without its handle, for handles in other threads and for tests of the engine boundary. */
export interface OpenStoreEngine {
  readonly engine: StoreEngine;
  readonly limits: KvLimits;
  readonly logger: Logger;
  keepAlive(on: boolean): void;
}

/** Like {@link openStore}, but returns only the engine. */
export async function openStoreEngine(options: OpenStoreOptions): Promise<OpenStoreEngine> {
  checkOptions(options);
  const limits = resolveStoreLimits(options.limits);
  const memory = resolveMemory(options.memoryBytes, memoryLimitBytes());
  const ports =
    options.dir === inMemory
      ? { ...memoryPorts(), storeLimits: memory }
      : diskPorts(options.dir, limits.checkpointBytes, memory);
  const ownClock = new SystemClock();
  const logger = loggerFor(options.logger);
  const engine = await StoreEngine.open({
    dir: new DataDir(ports),
    memory,
    clock: options.clock ?? ownClock,
    wall: systemWall,
    turns: systemScheduler,
    random: systemRandom,
    limits: limits.kv,
    log: limits.log,
    history: limits.history,
    durability: options.durability ?? 'fsync',
    featureLevelMax: heldLevel(options.featureLevelMax),
    requestTimeoutMs: options.requestTimeoutMs ?? 10_000,
    patient: options.requestTimeoutMs === undefined,
    closeTimeoutMs: options.closeTimeoutMs ?? 5000,
    logger,
  });
  return {
    engine,
    limits: resolveKvLimits(limits.kv),
    logger,
    keepAlive: (on) => (on ? ownClock.ref() : ownClock.unref()),
  };
}

function checkOptions(options: OpenStoreOptions): void {
  if (!isPlainObject(options))
    throw invalid(
      'options',
      `must be a plain object such as { dir: './data' } or { dir: ':memory:' }, not ${kindOf(options)}`,
    );
  checkOptionNames('', options, known);
  checkDirectoryOrMemory('dir', options.dir);
  const durability: unknown = options.durability;
  if (durability !== undefined && durability !== 'fsync' && durability !== 'os') {
    throw invalid('durability', "must be 'fsync' or 'os'");
  }
  for (const name of ['requestTimeoutMs', 'closeTimeoutMs'] as const) {
    const value: unknown = options[name];
    const valid = typeof value === 'number' && Number.isSafeInteger(value) && value >= 1 && value <= 2 ** 31 - 1;
    if (value !== undefined && !valid) throw invalid(name, `must be a whole number of ms from 1 to ${2 ** 31 - 1}`);
  }
  heldLevel(options.featureLevelMax);
  checkMethods('clock', options.clock, ['now', 'setInterval', 'clearInterval']);
}
