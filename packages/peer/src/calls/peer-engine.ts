import { CoterieError } from '@coterie/errors';
import {
  type BackupChunk,
  type BackupRequest,
  type CallControl,
  type EngineStream,
  type GetRequest,
  type IterateRequest,
  type KvEngine,
  type LeasesRequest,
  type RangeRequest,
  type RawBatch,
  type RawEntry,
  type RawLease,
  type RawRange,
  type WatchRequest,
  type WriteRequest,
  type WriteResult,
} from '@coterie/mvcc';
import type { Random } from '@coterie/raft';
import { Deadlines, type HistoryInfo } from '@coterie/session';
import { deferredStream } from './deferred-stream.js';
import type { Engine, MemberInfo, PeerDiagnostics, PeerStatus, QuotaInfo, StopReason } from '../api/engine.js';
import { againAs, noLeaderError } from '../replica/peer-errors.js';
import { withLeaseId } from './lease-ids.js';
import { deleted } from './physical-compaction.js';
import { ReadGate, type Freshness } from './read-gate.js';
import type { Replica } from '../replica/replica.js';
import { transfer } from '../replica/leadership-transfer.js';
import { PeerLife } from '../lifecycle/peer-lifecycle.js';
import type { PeerParts } from '../lifecycle/peer-parts.js';
import { untilVoter } from '../lifecycle/renounce.js';
import { diagnosticsOf, quotaInfos } from '../lifecycle/status.js';
import { WriteGate } from './write-gate.js';

/**
 * The calls of one peer on top of its {@link PeerLife}: they wait for the first replica, and are refused while there is
 * a reason not to serve.
 */
export class PeerEngine implements Engine {
  readonly #parts: PeerParts;
  readonly #deadlines: Deadlines;
  readonly #life: PeerLife;
  readonly #reads: ReadGate;
  readonly #writes: WriteGate;

  constructor(parts: PeerParts) {
    const deadlines = new Deadlines(parts.ports.clock);
    const life = new PeerLife(parts, deadlines);
    this.#parts = parts;
    this.#deadlines = deadlines;
    this.#life = life;
    this.#reads = new ReadGate(life, deadlines, parts.requestTimeoutMs);
    this.#writes = new WriteGate(deadlines, parts.requestTimeoutMs);
  }

  get random(): Random {
    return this.#parts.ports.random;
  }

  /** As {@link PeerLife.start}. */
  start(): Promise<void> {
    return this.#life.start();
  }

  get status(): PeerStatus {
    return this.#life.status.value;
  }

  /** What this peer keeps of the cluster's state, once it is a member. */
  get replica(): Replica | undefined {
    return this.#life.stage.replica;
  }

  /** Null while this peer is not a member. */
  get history(): HistoryInfo | null {
    const { stage } = this.#life;
    const uid = (stage.name === 'running' || stage.name === 'rebuilding' ? stage : stage.replica)?.identity.uid;
    if (uid === undefined) return null;
    const { revision = 0, compactRevision = 0 } = stage.replica?.machine ?? {};
    return { uid, revision, compactRevision };
  }

  async write(request: WriteRequest, control: CallControl): Promise<WriteResult> {
    const replica = this.replica ?? (await this.#running('a write', control, 'not-applied'));
    const { stage } = this.#life;
    if (stage.refusing !== undefined) throw againAs(stage.refusing, 'not-applied');
    const level = this.#writes.pass(request, replica, stage, control);
    if (level !== undefined) await this.#led(level, control, 'not-applied');
    const written = replica.line.write(withLeaseId(request, this.random), control);
    // The way of a write is short where somebody leads.
    const done = replica.node.leader === 0 ? this.#led(written, control, 'not-applied') : written;
    if (request.kind !== 'compact') return done;
    return deleted(request, done, replica, this.#deadlines, control, this.#parts.requestTimeoutMs);
  }

  async get(
    request: GetRequest,
    control: CallControl,
  ): Promise<{ readonly revision: number; readonly entry?: RawEntry }> {
    const replica = await this.fresh('a get', request, control);
    return replica.machine.get(request.key, request.revision);
  }

  async range(request: RangeRequest, control: CallControl): Promise<{ readonly revision: number } & RawRange> {
    const replica = await this.fresh('a range', request, control);
    return replica.machine.range(request);
  }

  iterate(request: IterateRequest): EngineStream<RawEntry> {
    return deferredStream(async (signal) => {
      // Linearizable when it begins, then pinned.
      const replica = await this.fresh('an iterate', { consistency: 'linearizable' }, { signal });
      return this.#whole(replica, replica.machine.iterate(request));
    });
  }

  watch(request: WatchRequest): EngineStream<RawBatch> {
    // Registered at once where there is something to register with: every change after this call will come.
    if (this.replica !== undefined && this.#refusing === undefined)
      return this.#whole(this.replica, this.replica.machine.watch(request));
    return deferredStream(async (signal) => {
      const replica = await this.#running('a watch', { timeoutMs: 0, signal });
      return this.#whole(replica, replica.machine.watch(request));
    });
  }

  async lease(request: { readonly id: number }, control: CallControl): ReturnType<KvEngine['lease']> {
    const replica = await this.fresh('a lease', { consistency: 'linearizable' }, control);
    return replica.machine.lease(request.id);
  }

  leases(request: LeasesRequest | null): EngineStream<RawLease> {
    return deferredStream(async (signal) => {
      const replica = await this.fresh('leases', { consistency: 'linearizable' }, { ...request, signal });
      return this.#whole(replica, replica.machine.leases());
    });
  }

  quotas(_: null, control: CallControl): Promise<readonly QuotaInfo[]> {
    return this.fresh('quotas', { consistency: 'linearizable' }, control).then(quotaInfos);
  }

  backup(request: BackupRequest): EngineStream<BackupChunk> {
    return deferredStream(async (signal) => {
      const replica = await this.fresh('a backup', request, { signal });
      return this.#whole(replica, replica.backup());
    });
  }

  async ready(_: null, control: CallControl): Promise<PeerStatus> {
    const life = this.#life;
    const { clock } = this.#parts.ports;
    const begun = clock.now();
    const timeoutMs = control.timeoutMs ?? 0;
    const whole = { ...control, timeoutMs };
    const rest = (): CallControl =>
      timeoutMs === 0 ? whole : { ...control, timeoutMs: Math.max(1, timeoutMs - (clock.now() - begun)) };
    // It is ready when it is a member again.
    await this.#led(life.renounced(whole), whole);
    const replica = await this.#running('ready', rest());
    try {
      await this.#led(this.#reads.confirm('ready', replica, rest()), whole);
    } catch (error) {
      if (life.stage.name !== 'renouncing') throw error;
      return this.ready(null, rest());
    }
    if (life.begunAnew) await untilVoter(() => this.replica, this.#deadlines, rest());
    life.publish();
    return this.status;
  }

  async members(_: null, control: CallControl): Promise<readonly MemberInfo[]> {
    await this.#running('members', control);
    this.#life.publish();
    return this.status.members;
  }

  async transferLeadership(request: { readonly to?: string }, control: CallControl): Promise<null> {
    const replica = await this.#running('transferLeadership', control);
    return transfer(
      replica.node,
      this.#parts,
      this.#life.around.directory.members,
      request.to,
      this.#deadlines,
      control,
    );
  }

  async diagnostics(_: null, control: CallControl): Promise<PeerDiagnostics> {
    const replica = await this.#running('diagnostics', control);
    const { stage } = this.#life;
    return diagnosticsOf(replica, stage.name === 'running' ? stage.scrubRounds : 0);
  }

  statuses(_: null): EngineStream<PeerStatus> {
    return this.#life.status.stream();
  }

  stopped(_: null, _control: CallControl): Promise<StopReason> {
    return this.#life.stopped;
  }

  close(_: null = null): Promise<null> {
    return this.#life.close();
  }

  /** Why no call is served, if none is. */
  get #refusing(): CoterieError | undefined {
    return this.#life.stage.refusing;
  }

  /** A stream that ends because its replica was given up must not look as if it had come to its end. */
  #whole<T>(replica: Replica, stream: EngineStream<T>): EngineStream<T> {
    let closed = false;
    return {
      next: async () => {
        const items = await stream.next();
        if (items !== undefined || closed) return items;
        const refusing = this.#refusing;
        // A close ends watches normally; a peer that has failed ended nothing.
        if (refusing?.code === 'ERR_CLOSED' || (refusing === undefined && this.replica === replica)) return items;
        const message = "the peer's state was rebuilt during the read, or is being rebuilt: start the read again";
        throw refusing ?? new CoterieError('ERR_CORRUPT', { message, retryable: true });
      },
      close: () => {
        closed = true;
        stream.close();
      },
    };
  }

  /** The replica, once this read of it is as fresh as was asked. */
  async fresh(what: string, request: Freshness, control: CallControl): Promise<Replica> {
    const replica = this.replica ?? (await this.#running(what, control));
    if (this.#refusing !== undefined) throw againAs(this.#refusing, undefined);
    await this.#led(this.#reads.pass(what, replica, request, control), control);
    // It may have been found damaged meanwhile.
    if (this.#refusing !== undefined) throw againAs(this.#refusing, undefined);
    return replica;
  }

  /** Calls that come before this peer is a member wait for it. */
  #running(what: string, control: CallControl, outcome?: 'not-applied'): Promise<Replica> {
    if (this.#refusing !== undefined) return Promise.reject(againAs(this.#refusing, outcome));
    if (this.replica !== undefined) return Promise.resolve(this.replica);
    return this.#led(this.#life.callers.wait(what, control, this.#parts.requestTimeoutMs), control, outcome);
  }

  /**
   * One cause, one code: what waited in vain while no leader is known ends with ERR_NO_LEADER, which says why there is
   * none, be it a read or a write. A write that was on its way to a former leader stays ERR_TIMEOUT.
   *
   * @param outcome of a write that has not begun if this fails
   */
  async #led<T>(work: Promise<T>, { timeoutMs }: CallControl, outcome?: 'not-applied'): Promise<T> {
    try {
      return await work;
    } catch (error) {
      if (!(error instanceof CoterieError) || error.outcome === 'unknown') throw error;
      const { replica } = this;
      const unled = replica === undefined || replica.node.leader === 0;
      // Before there is a replica, ERR_NO_LEADER comes from enrolment and knows more than we do here.
      if (unled && (error.code === 'ERR_TIMEOUT' || (error.code === 'ERR_NO_LEADER' && replica !== undefined)))
        throw noLeaderError(
          this.#life.around.problems,
          error,
          timeoutMs ?? this.#parts.requestTimeoutMs,
          outcome,
          replica !== undefined,
        );
      throw outcome === undefined || error.outcome !== undefined ? error : againAs(error, outcome);
    }
  }
}
