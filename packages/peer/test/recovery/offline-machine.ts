import { encodeOpenSession, encodeWrite, newestFeatureLevel, type WriteRequest } from '@coterie/kv/commands';
import { MvccStateMachine } from '@coterie/mvcc';
import type { DataDirPorts } from '@coterie/mvcc/parts';
import { MemoryDisk, ModelOrderedStores } from '@coterie/mvcc/testing';
import { foundingBatch, type Entry } from '@coterie/raft';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { drainMicrotasks } from '@coterie/simulator';
import { InlineWalRunner } from '@coterie/wal';
import { encodeEntryBatch } from '../../../raft/test/node/entry-data.js';
import type { Identity } from '../../src/data-dir/identity.js';
import { append, withLog } from '../../src/data-dir/member-log.js';
import { PortStorage } from '../../src/data-dir/port-storage.js';
import { encodeMember } from '../../src/network/member-record.js';
import { backUpOfflineAt, type OfflineBackupReport } from '../../src/offline/offline-backup.js';
import { whileLocked } from '../../src/offline/read-data-dir.js';
import { recoverClusterAt, type RecoveredCluster, type RecoverOptions } from '../../src/offline/recover-cluster.js';
import { restoreBackupAt } from '../../src/offline/restore-backup.js';
import type { SystemPorts } from '../../src/replica/replica.js';

const founders = ['a', 'b', 'c'].map((name) => ({ name, url: `memory://${name}`, incarnation: name }));
const identity: Identity = { format: 1, clusterId: 'x', name: 'a', incarnation: 'a', uid: 7, memberId: 1, founders };

/** The wall time of a survivor's writes. */
export const writtenAtMs = 1_700_000_000_000;

/** What happens at one disk call. A kill keeps the page cache, and a power loss does not. */
export type Fault =
  | { readonly dies: 'kill' | 'power'; readonly when: 'before' | 'middle' | 'after' }
  | { readonly code: 'EIO' | 'ENOSPC' }
  | { readonly read: 'flip' | 'short' };

type Settled<T> = { readonly value: T } | { readonly error: unknown } | undefined;

/** A machine that runs the offline tools on a simulated disk and clock. A dead process has no effect on it. */
export class OfflineMachine {
  readonly #time = new VirtualTime();
  readonly #random: SeededRandom;
  readonly #disk: MemoryDisk;
  readonly #ordered: ModelOrderedStores;
  #life = 0;
  /** Disk calls since {@link faultAt}. */
  calls = 0;
  wallMs = writtenAtMs;

  constructor(seed = 1) {
    this.#random = new SeededRandom(seed);
    this.#disk = new MemoryDisk({
      random: this.#random,
      schedule: (ms, fn) => this.#time.schedule(ms, fn),
      ignoreCase: true,
    });
    this.#ordered = new ModelOrderedStores((fn) => this.#time.schedule(0.1, fn), this.#random);
  }

  /** Injects a fault at a disk call, counted from now. Call 0 only counts. */
  faultAt(call: number, fault: Fault): void {
    this.calls = 0;
    this.#disk.saboteur = this.#ordered.saboteur = () => {
      if (++this.calls !== call) return undefined;
      if ('code' in fault) return { kind: 'error', code: fault.code };
      if ('read' in fault) return { kind: fault.read };
      return { kind: 'stop', when: fault.when, struck: () => this.die(fault.dies) };
    };
  }

  die(how: 'kill' | 'power'): void {
    this.#life++;
    this.#disk.saboteur = this.#ordered.saboteur = undefined;
    if (how === 'power') this.#disk.crash();
    else this.#disk.kill();
    this.#ordered.crash(() => how === 'kill' || this.#random.chance(0.5));
  }

  /** Makes the directory that of one of three voters. Its log has one put per key, and it has no checkpoint. */
  async survivor(keys: number, level: number = newestFeatureLevel): Promise<this> {
    const puts = Array.from({ length: keys }, (_, i): WriteRequest => {
      return { kind: 'put', key: `k${i}`, value: new Uint8Array(200).fill(i), prev: false };
    });
    const requests: WriteRequest[] = [{ kind: 'raiseLevel', level, members: [1, 2, 3] }, ...puts];
    // A session has the index of the entry that opened it as its id.
    const commands = [
      encodeOpenSession('0123456789abcdef'),
      ...requests.map((request, i) => encodeWrite(4, i + 1, i + 1, request)),
    ];
    const entries = commands.map((command, i): Entry => {
      const data = encodeEntryBatch({ stampMs: 1000, wallMs: writtenAtMs, commands: [command] });
      return { term: 5, index: 4 + i, kind: 'normal', data };
    });
    const storage = this.storage();
    await this.done(storage.open());
    await this.done(
      withLog(storage, identity, async (log) => {
        await append(log, foundingBatch(founders.map(encodeMember)));
        await append(log, { seq: 1, entries, hardState: { term: 5, vote: 2, commit: 3 }, mustSync: true });
      }),
    );
    storage.saveIdentity(identity);
    await this.done(storage.release());
    return this;
  }

  /** Gives a survivor a checkpoint with its keys, and a log that overwrites them, so that a replay reads the disk. */
  async checkpointed(keys: number): Promise<this> {
    const { index, term } = await this.done(this.recover({ bumpRevisions: 0 }));
    const puts = Array.from({ length: keys }, (_, i) =>
      encodeWrite(index + 1, i + 1, i + 1, { kind: 'put', key: `k${i}`, value: new Uint8Array(9), prev: false }),
    );
    const entries = [encodeOpenSession('fedcba9876543210'), ...puts].map((command, i): Entry => {
      const data = encodeEntryBatch({ stampMs: 2000, wallMs: writtenAtMs, commands: [command] });
      return { term, index: index + 1 + i, kind: 'normal', data };
    });
    const storage = this.storage();
    await this.done(withLog(storage, storage.inspect()!, (log) => append(log, { seq: 0, entries, mustSync: true })));
    return this;
  }

  storage(): PortStorage {
    return new PortStorage(this.#diskPorts());
  }

  recover(options: Omit<RecoverOptions, 'dataDir'> = {}): Promise<RecoveredCluster> {
    const ports = this.#diskPorts();
    return recoverClusterAt(() => new PortStorage(ports), this.#systemPorts(), options);
  }

  backUp(): Promise<OfflineBackupReport & { readonly backup: Uint8Array }> {
    return backUpOfflineAt(this.#diskPorts(), this.#systemPorts(), {}, async (chunks) => {
      const all: Uint8Array[] = [];
      for await (const chunk of chunks) all.push(chunk);
      return { backup: Buffer.concat(all) };
    });
  }

  restore(backup: Uint8Array): ReturnType<typeof restoreBackupAt> {
    async function* chunks(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < backup.length; at += 20_000) yield backup.subarray(at, at + 20_000);
    }
    const options = { name: 'a', cluster: { id: 'x', solo: true } } as const;
    return restoreBackupAt(chunks(), this.#diskPorts(), this.#systemPorts(), options);
  }

  /** Opens the log and the store, and reads every key of the checkpoint. */
  contents(): Promise<{ readonly keys: number; readonly revision: number; readonly compactRevision: number }> {
    const storage = this.storage();
    const { clock, turns } = this.#systemPorts();
    const read = whileLocked(storage, (found) =>
      withLog(storage, found, async (_log, { start }) => {
        const store = await storage.openStore(start.index);
        const machine = new MvccStateMachine({ store, clock, scheduler: turns });
        const { keys } = await store.contentHash();
        const { revision, compactRevision } = machine;
        await machine.close();
        return { keys, revision, compactRevision };
      }),
    );
    return this.done(read);
  }

  /** Runs until the promise settles. Undefined if its process died first, or if it hangs. */
  async settle<T>(work: Promise<T>): Promise<Settled<T>> {
    const life = this.#life;
    const deadline = this.#time.now + 60_000;
    let settled: Settled<T>;
    work.then(
      (value) => (settled = { value }),
      (error: unknown) => (settled = { error }),
    );
    for (let idle = 0; idle < 20 && settled === undefined && this.#time.now < deadline;) {
      await drainMicrotasks();
      idle = this.#time.step() ? 0 : idle + 1;
    }
    return life === this.#life ? settled : undefined;
  }

  async done<T>(work: Promise<T>): Promise<T> {
    const settled = await this.settle(work);
    if (settled === undefined) throw new Error('the work never ended');
    if ('error' in settled) throw settled.error;
    return settled.value;
  }

  #systemPorts(): SystemPorts {
    const life = this.#life;
    const { clock, turns } = this.#time.process(() => life !== this.#life);
    return { clock, turns, wall: { wallMs: () => this.wallMs }, random: this.#random };
  }

  #diskPorts(): DataDirPorts {
    const life = this.#life;
    const alive = <T extends object>(port: T): T =>
      new Proxy(port, {
        get: (target, name) => {
          const member: unknown = Reflect.get(target, name);
          if (typeof member !== 'function') return member;
          return (...args: unknown[]): unknown => {
            if (life !== this.#life) throw new Error('the process is dead');
            return (member as (...args: unknown[]) => unknown).apply(target, args);
          };
        },
      });
    const schedule = (ms: number, fn: () => void): void =>
      this.#time.schedule(ms, () => (life === this.#life ? fn() : undefined));
    const files = alive(this.#disk.files);
    return {
      dir: 'data',
      files,
      background: alive(this.#disk.background),
      ordered: alive(this.#ordered),
      newRunner: () => new InlineWalRunner({ fs: files, schedule }),
      defer: (fn) => schedule(0, fn),
      segmentBytes: 4096,
      // A checkpoint is due during a replay, and takes several batches.
      storeLimits: { checkpointOperations: 5, checkpointBatchBytes: 1024 },
    };
  }
}
