import type { DataDirPorts } from '@coterie/mvcc/parts';
import { ModelOrderedStores } from '@coterie/mvcc/testing';
import type { VirtualTime } from '@coterie/raft/testing';
import type { OrderedStore } from '@coterie/store';
import { InlineWalRunner, type FileSystem, type WalRunner } from '@coterie/wal';
import { through } from '../through.js';
import type { Capacity, Outage } from './draw-capacities.js';
import { EventLoop } from './event-loop.js';
import { Flow, Resource } from './flow.js';
import { plainDisk } from './plain-files.js';

const packetBytes = { link: 8 * 1024, disk: 128 * 1024 };
/** Reads come from the page cache. */
const cachedMs = 0.05;

/** A computer with one process, one network interface and one disk. */
export class Machine {
  readonly loop: EventLoop;
  /** While the initial data is loaded, bytes take no time. */
  unlimited = false;
  #dropped: Partial<Capacity> = {};
  readonly #up = this.#resource('linkRate');
  readonly #down = this.#resource('linkRate');
  readonly #disk = this.#resource('diskRate');

  constructor(
    readonly time: VirtualTime,
    readonly capacity: Capacity,
  ) {
    this.loop = new EventLoop(time);
  }

  suffer({ part, rate, forMs }: Outage): void {
    if (rate === 0) {
      for (const each of part === 'diskRate' ? [this.#disk] : [this.#up, this.#down]) each.pause(this.time.now + forMs);
      return;
    }
    this.#dropped = { [part]: rate };
    this.time.schedule(forMs, () => (this.#dropped = {}));
  }

  /** One direction of a new connection. */
  flowTo(other: Machine): Flow {
    const delayMs = (this.capacity.roundTripMs + other.capacity.roundTripMs) / 4;
    return new Flow(this.time, [this.#up, other.#down], delayMs, packetBytes.link, other.loop);
  }

  /** An empty data directory. The log's thread, the history and LevelDB share the disk. */
  dataDir(memoryBytes: number): DataDirPorts {
    const complete = (ms: number, fn: () => void): void => this.time.schedule(ms, () => this.loop.io(fn));
    const { files, background } = plainDisk({
      random: { nextInt: () => 0 },
      schedule: complete,
      latencyMs: (operation) => (operation.includes('sync') ? this.capacity.syncMs : cachedMs),
    });
    const ordered = new ModelOrderedStores((fn) => complete(cachedMs, fn));
    return {
      dir: 'data',
      files,
      background: through(background, {
        write: (file, bytes, at, done) => this.#write(bytes.length, 0, () => background.write(file, bytes, at, done)),
      }),
      ordered: through(ordered, { open: async (dir) => this.#slowStore(await ordered.open(dir)) }),
      newRunner: () => this.#logThread(files),
      defer: (fn) => this.loop.defer(fn),
      storeLimits: { memoryBytes },
    };
  }

  #resource(rate: 'linkRate' | 'diskRate'): Resource {
    return new Resource(() => (this.unlimited ? Infinity : (this.#dropped[rate] ?? this.capacity[rate])));
  }

  #write(bytes: number, syncs: number, done: () => void): void {
    new Flow(this.time, bytes > 0 ? [this.#disk] : [], syncs * this.capacity.syncMs, packetBytes.disk).send(
      bytes,
      done,
    );
  }

  #slowStore(store: OrderedStore): OrderedStore {
    return through(store, {
      batch: () => {
        const batch = store.batch();
        let bytes = 0;
        return through(batch, {
          put: (key, value) => {
            bytes += key.length + value.length;
            batch.put(key, value);
          },
          write: (options, done) =>
            batch.write(options, (error) => this.#write(bytes, Number(options.sync), () => done(error))),
        });
      },
    });
  }

  /** Its calls block it: each step waits until the disk has done the work of the earlier ones. */
  #logThread(files: FileSystem): WalRunner {
    const steps: { bytes?: number; syncs?: number; then?: () => void }[] = [];
    /** The work of the running step. */
    let work: typeof steps = [];
    const next = (): void => {
      const { bytes = 0, syncs = 0, then } = steps[0]!;
      this.#write(bytes, syncs, () => {
        work = [];
        then?.();
        steps.splice(0, 1, ...work);
        if (steps.length > 0) next();
      });
    };
    const fs = through(files, {
      write: (file, bytes, at) => {
        // The real thread writes a group of batches with one call, so the group queues for the disk once.
        const last = work.at(-1);
        if (last?.bytes === undefined) work.push({ bytes: bytes.length });
        else last.bytes += bytes.length;
        files.write(file, bytes, at);
      },
      datasync: (file) => {
        work.push({ syncs: 1 });
        files.datasync(file);
      },
    });
    const schedule = (ms: number, then: () => void): void =>
      this.time.schedule(ms, () => (steps.push({ then }) === 1 ? next() : undefined));
    const runner = new InlineWalRunner({ fs, schedule });
    return through<WalRunner>(runner, {
      start: (init, host) => {
        // The real thread reports right after the sync, and prepares the next segment then.
        const completed = (batches: number): void =>
          void work.splice(1, 0, { then: () => this.loop.io(() => host.completed(batches)) });
        runner.start(init, through(host, { completed }));
      },
    });
  }
}
