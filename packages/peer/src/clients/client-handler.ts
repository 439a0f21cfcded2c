import { CoterieError, toPlainError } from '@coterie/errors';
import {
  checkRequest,
  decodeCommand,
  encodeSkip,
  encodeWrite,
  isSetting,
  type Command,
  type KeyRange,
  type RawEntry,
  type RawRange,
  type WriteRequest,
  type WriteResult,
} from '@coterie/kv/commands';
import {
  channelSourceSymbol,
  type ChannelFeeds,
  type ChannelPiece,
  type HandledPiece,
  type RawChannelCount,
  type SubscribersRequest,
} from '@coterie/kv/parts';
import { failIfCutShort } from '@coterie/mvcc/parts';
import type {
  CallControl,
  EngineStream,
  GetRequest,
  IterateRequest,
  KvEngine,
  LeasesRequest,
  RangeRequest,
  RawBatch,
  RawLease,
  VersionsPage,
  VersionsRequest,
  WatchRequest,
} from '@coterie/kv';
import {
  withOutcome,
  type IteratePage,
  type MemberEngine,
  type MemberReport,
  type SessionEvent,
} from '@coterie/session';
import { behind } from '@coterie/store';
import type { PeerEngine } from '../calls/peer-engine.js';
import { deferredStream } from '../calls/deferred-stream.js';
import { withLeaseId } from '../calls/lease-ids.js';
import type { Replica } from '../replica/replica.js';
import { AccountLoad, backupPieces, ClientReads, sizeOf } from './client-reads.js';
import { checkCall } from './request-table.js';
import { ClientManagement } from './client-management.js';
import { feedGuard } from './feed-guard.js';
import { memberReports } from './member-reports.js';
import type { PassesAsPeer } from './self-admission.js';
import type { SessionSubscriber } from '../replica/client-sessions.js';
import { leasesOf, needsOf, type Rights } from './rights.js';
import { firstSequence, readsMuch, roundCommands, type TxnRounds } from './txn-rounds.js';

/** The most that any release of the client submits at once. Decoded, a command can be 50 times as large. */
const submitCommands = 1_024;
const submitBytes = 2 << 20;

type Write = Extract<Command, { kind: 'write' }>;

/** Serves one remote client's connection: validates and authorizes each request, then passes it to the engine. */
export class ClientHandler extends ClientManagement implements MemberEngine {
  readonly #engine: PeerEngine;
  readonly #rights: Rights | undefined;
  readonly #reads: ClientReads;
  readonly #rounds: TxnRounds | undefined;
  #subscriber: SessionSubscriber | undefined;
  /** Resolves when the first session subscription has succeeded or failed. */
  #subscribing: Promise<unknown> | undefined;
  /** One message may wait for the subscription: the session's opening, which a client sends with it. */
  #early = false;
  /** Set while commands wait for a read of lease keys. Later commands queue behind them. */
  #before: Promise<unknown> | undefined;
  /** Commands wait for earlier watches, which must see them. After a restart, a watch opens with a delay. */
  #watchesOpen: Promise<void> | undefined;
  #backup: EngineStream<Uint8Array> | undefined;
  #feeds: ChannelFeeds | undefined;

  /** @param rights default: full client access */
  constructor(
    engine: PeerEngine,
    rights?: Rights,
    passesAsPeer?: PassesAsPeer,
    reads?: ClientReads,
    rounds?: TxnRounds,
  ) {
    super(engine, rights, passesAsPeer);
    this.#engine = engine;
    this.#rights = rights;
    this.#rounds = rounds;
    this.#reads = reads ?? new ClientReads(new AccountLoad(Infinity), { whyClosed: undefined });
  }

  // ------------------------------------------------------------------------------------------------------------- reads

  async get(
    request: GetRequest,
    control: CallControl,
  ): Promise<{ readonly revision: number; readonly entry?: RawEntry }> {
    checkCall('get', request, this.#rights);
    return this.#engine.get(request, control, this.#reads.turns.get);
  }

  async range(
    request: RangeRequest,
    control: CallControl & { readonly part?: unknown },
  ): Promise<{ readonly revision: number } & RawRange> {
    checkCall('range', request, this.#rights);
    // Pages are sent as they are read, so that the member never holds a whole large range.
    const paged = Object.assign({}, request, { part: control.part });
    const kind = request.keys === undefined ? 'scan' : request.keys.length > 1 ? 'keys' : 'get';
    return this.#engine.range(paged, control, this.#reads.turns[kind]);
  }

  async versions(request: VersionsRequest, control: CallControl): Promise<VersionsPage> {
    checkCall('versions', request, this.#rights);
    return this.#engine.versions(request, control, this.#reads.turns.scan);
  }

  iterate(request: IterateRequest): EngineStream<IteratePage> {
    checkCall('iterate', request, this.#rights);
    return deferredStream(async (signal) => {
      // A revision that this member has applied needs no quorum, so an iteration can resume during an outage.
      const applied = (request.revision ?? Infinity) <= (this.#engine.replica?.machine.revision ?? 0);
      const replica = await this.#engine.fresh(
        'an iterate',
        { consistency: applied ? 'serializable' : 'linearizable' },
        { signal },
      );
      // Each page carries the revision, so that the client can resume on another member.
      const revision = request.revision ?? replica.machine.revision;
      const opener = (range: KeyRange) => () => this.#engine.iterateOn(replica, { ...request, range, revision });
      const reopen = ({ key }: RawEntry) => opener(behind(request.range, key, request.reverse));
      const stream = this.#reads.pages(opener(request.range)(), { reopen });
      return {
        next: async () => {
          const entries = await stream.next();
          return entries === undefined ? undefined : [{ revision, entries }];
        },
        close: () => stream.close(),
      };
    });
  }

  watch(request: WatchRequest): EngineStream<RawBatch> {
    checkCall('watch', request, this.#rights);
    return deferredStream(async (signal) => {
      // A watch outlasts a join or an outage of its member.
      const control = { signal, timeoutMs: 0 };
      const readable = this.#engine.fresh('a watch', { consistency: 'serializable' }, control);
      this.#watchesOpen = Promise.allSettled([this.#watchesOpen, readable]).then(() => undefined);
      await readable;
      const stream = this.#engine.watch({ ...request, remote: true });
      return request.initial ? this.#reads.pages(stream, { endsScan: ({ kind }) => kind === 'synced' }) : stream;
    });
  }

  async lease(request: { readonly id: number }, control: CallControl): ReturnType<KvEngine['lease']> {
    checkCall('lease', request, this.#rights);
    const lease = await this.#engine.lease(request, control);
    const rights = this.#rights;
    if (lease === undefined || rights === undefined) return lease;
    rights.checkLease({ id: request.id, use: 'see' }, () => lease.keys);
    // Others can attach keys from outside the client's prefixes to a lease that it owns.
    return { ...lease, keys: lease.keys.filter((key) => rights.reaches(key)) };
  }

  leases(request: LeasesRequest | null): EngineStream<RawLease> {
    checkCall('leases', request, this.#rights);
    return this.#engine.leases(request);
  }

  backup(request: Parameters<MemberEngine['backup']>[0]): EngineStream<Uint8Array> {
    checkCall('backup', request, this.#rights);
    // Each backup holds a view of the store, so a connection gets one at a time.
    this.#backup?.close();
    const backup = (this.#backup = backupPieces(this.#engine.backup({ consistency: request.consistency })));
    const message = 'a later backup on this connection has replaced this one';
    const replaced = (): Error => new CoterieError('ERR_ABORTED', { message });
    return failIfCutShort(backup, () => (this.#backup === backup ? undefined : replaced()));
  }

  // ------------------------------------------------------------------------------------------------------------ writes

  session({ nonce }: { readonly nonce?: string }): EngineStream<SessionEvent> {
    checkCall('session', { nonce }, this.#rights);
    const follow = async (signal: AbortSignal): Promise<SessionSubscriber> => {
      // The replica must have applied everything that the client has learned about its session.
      const consistency = nonce === undefined ? 'serializable' : 'linearizable';
      // No command is accepted without a subscriber, so this also keeps the client's writes from a lower level.
      const replica = await this.#engine.fresh('a session', { consistency, needsLevel: true }, { signal });
      this.#subscriber?.close();
      this.#subscriber = replica.clients.follow(nonce);
      return this.#subscriber;
    };
    const events = deferredStream((signal) => {
      const subscribing = follow(signal);
      this.#subscribing ??= subscribing.catch(() => undefined);
      return subscribing;
    });
    return this.#engine.calls?.countOutcomes(events) ?? events;
  }

  submit(request: Parameters<MemberEngine['submit']>[0]): void {
    // Without a subscriber the error cannot be delivered. The client then resends.
    void this.#submit(request).catch((error: unknown) => this.#subscriber?.end(asError(error)));
  }

  async #submit({ commands, traces }: Parameters<MemberEngine['submit']>[0]): Promise<void> {
    checkCall('submit', { commands }, this.#rights);
    if (commands.length > submitCommands || commands.reduce((sum, { length }) => sum + length, 0) > submitBytes) {
      const message = `a message has more than ${submitCommands} commands or ${submitBytes} bytes (limit submitBytes)`;
      throw new CoterieError('ERR_TOO_LARGE', { message, limit: submitBytes });
    }
    if (this.#subscriber === undefined && this.#subscribing !== undefined && !this.#early) {
      this.#early = true;
      await this.#subscribing;
    }
    if (this.#watchesOpen !== undefined) await this.#watchesOpen;
    if (this.#before !== undefined) await this.#before;
    const replica = this.#engine.replica;
    const subscriber = this.#subscriber;
    if (replica === undefined || subscriber === undefined) return;
    const decoded = commands.map(decodeCommand);
    if (decoded.some((command) => this.#needsLeaseKeys(command))) {
      // A lease's keys are only known once all committed entries are applied.
      const fresh = this.#engine.fresh('a look at leases', { consistency: 'linearizable' }, {});
      const before = (this.#before = fresh.finally(() => (this.#before = undefined)));
      await before;
    }
    const admitted = decoded.map((command, at) => this.#admit(command, commands[at]!, replica, subscriber));
    const rounds = this.#rounds;
    if (rounds === undefined || !(rounds.holds(this) || decoded.some(readsMuch))) {
      this.#propose(admitted, traces, firstSequence(decoded));
      return;
    }
    for (let at = 0; at < admitted.length; at += roundCommands) {
      const part = <T>(all: readonly T[]): T[] => all.slice(at, at + roundCommands);
      const sequence = firstSequence(part(decoded));
      // Copies, because a view would keep its whole frame in memory.
      const copies = part(admitted).map((bytes) => new Uint8Array(bytes));
      const traced = Array.isArray(traces) ? part<unknown>(traces) : undefined;
      const submit = this.#propose.bind(this, copies, traced, sequence);
      if (rounds.add(this, { sequence, commands: copies.length, bytes: sizeOf([copies, traced]), submit })) continue;
      subscriber.tell({ kind: 'refused', sequence, reason: 'overloaded' });
      return;
    }
  }

  #propose(commands: readonly Uint8Array[], traces: unknown, sequence: number): void {
    const { replica } = this.#engine;
    if (replica === undefined) return;
    const result = whySecondCluster(replica) ? replica.submitWithoutWrites(commands) : replica.submit(commands, traces);
    if (!result.ok) this.#subscriber?.tell({ kind: 'refused', sequence, reason: result.reason });
  }

  async recall(
    { request, kept }: Parameters<MemberEngine['recall']>[0],
    control: CallControl = {},
  ): Promise<WriteResult> {
    checkRequest(request);
    this.#rights?.check(needsOf(request));
    // The client may have received the result from a member that is ahead of this one.
    if (this.#replica.machine.revision < kept.revision)
      await this.#engine.fresh('a result', { consistency: 'linearizable' }, control);
    return this.#reads.inTurn('keys', async () => this.#replica.machine.recall(request, kept));
  }

  async deleteCompacted({ revision }: { readonly revision: number }): Promise<null> {
    this.#rights?.check([{ role: 'admin', range: { start: '' } }]);
    await this.#replica.machine.deleteCompacted(revision);
    return null;
  }

  // ---------------------------------------------------------------------------------------------------------- channels

  channelFeed(): EngineStream<number | Uint8Array> {
    return this.#channelFeeds.open();
  }

  async channelSend(piece: ChannelPiece): Promise<HandledPiece> {
    checkCall('channelSend', piece, this.#rights);
    return this.#channelFeeds.send(piece);
  }

  async subscribers(request: SubscribersRequest, control: CallControl): Promise<readonly RawChannelCount[]> {
    checkCall('subscribers', request, this.#rights);
    return this.#engine.subscribers(request, control);
  }

  get #channelFeeds(): ChannelFeeds {
    return (this.#feeds ??= this.#engine[channelSourceSymbol].feedsWith(() => feedGuard(this.#rights, this.#reads)));
  }

  // ------------------------------------------------------------------------------------------------- the member itself

  news(_: null): EngineStream<MemberReport> {
    return memberReports(this.#engine);
  }

  status(_: null): Promise<Readonly<Record<string, unknown>>> {
    const { quotas, ...rest } = this.#engine.status;
    // Quotas reveal prefixes and their sizes.
    const seen = quotas.filter(({ prefix }) => this.#rights?.sees(prefix) !== false);
    return Promise.resolve({ ...rest, quotas: seen });
  }

  get #replica(): Replica {
    const { replica } = this.#engine;
    if (replica === undefined)
      throw new CoterieError('ERR_NO_LEADER', { message: 'this member has no replica yet', retryable: true });
    return replica;
  }

  /** @returns the command to propose: this one if it is authorized, otherwise a no-op */
  #admit(command: Command, bytes: Uint8Array, replica: Replica, subscriber: SessionSubscriber): Uint8Array {
    if (command.kind === 'openSession') {
      subscriber.claim(command.nonce);
      return bytes;
    }
    const known = ['write', 'skip', 'closeSession', 'touch'].includes(command.kind);
    if (!known || !('session' in command) || !subscriber.owns(command.session))
      throw new CoterieError('ERR_PERMISSION', { message: `a client may not send the command '${command.kind}'` });
    if (command.kind !== 'write') return bytes;
    try {
      this.#authorizeWrite(command, replica);
      const paused = whySecondCluster(replica);
      if (paused !== undefined) throw paused;
      return this.#asLogged(command, bytes, replica);
    } catch (error) {
      if (!(error instanceof CoterieError)) throw error;
      const { session, sequence, ackedBelow } = command;
      const refusal = toPlainError(withOutcome(error, 'not-applied'));
      subscriber.tell({ kind: 'forbidden', session, sequence, error: refusal });
      // The sequence number must be consumed, or later commands would wait forever.
      return encodeSkip(session, sequence, ackedBelow);
    }
  }

  #needsLeaseKeys(command: Command): boolean {
    const rights = this.#rights;
    if (rights === undefined || command.kind !== 'write') return false;
    const { request } = command;
    if (request.kind === 'renewLeases') return request.leases.some(({ id }) => !rights.leases.owns(id));
    for (const { id, use } of leasesOf(request)) if (use === 'end' || !rights.leases.owns(id)) return true;
    return false;
  }

  /** Rewrites a command for the log. A resend may be rewritten differently, but only one version is applied. */
  #asLogged({ session, sequence, ackedBelow, request }: Write, bytes: Uint8Array, { machine }: Replica): Uint8Array {
    const rights = this.#rights;
    const encoded = (changed: WriteRequest): Uint8Array => encodeWrite(session, sequence, ackedBelow, changed);
    if (request.kind === 'grantLease' && request.id === 0) {
      if (rights === undefined) return encoded(withLeaseId(request, this.#engine.random));
      // The id of a named client's lease encodes its owner.
      const id = rights.leases.draw(this.#engine.random, (drawn) => machine.lease(drawn) !== undefined);
      return encoded({ ...request, id });
    }
    if (request.kind === 'renewLeases' && rights !== undefined) {
      const leases = rights.renewable(request.leases, (id, generation) => keysIn(machine, id, generation));
      return encoded({ ...request, leases });
    }
    if (request.kind === 'revokeLease') {
      // A key may be attached after this check, so apply checks again.
      const within = rights?.reach;
      if (within !== undefined) return encoded({ ...request, within });
    }
    return bytes;
  }

  #authorizeWrite({ request }: Write, { machine }: Replica): void {
    // By setting an unsupported feature level, one client could stop every member permanently.
    if (isSetting(request))
      throw new CoterieError('ERR_PERMISSION', { message: `'${request.kind}' is for peers`, outcome: 'not-applied' });
    checkRequest(request);
    const rights = this.#rights;
    if (rights === undefined) return;
    rights.check(needsOf(request));
    if (request.kind === 'grantLease') rights.checkNewLease(request.id);
    // A transaction may attach many keys to one lease. Its keys are read once.
    const looked = new Map<number, readonly string[] | undefined>();
    const keysOf = (id: number, generation?: number): readonly string[] | undefined => {
      if (!looked.has(id)) looked.set(id, keysIn(machine, id, generation));
      return looked.get(id);
    };
    for (const use of leasesOf(request)) rights.checkLease(use, keysOf);
  }
}

/**
 * A write that was sent before its client learned of the pause gets its outcome through a no-op in its session. A
 * member that has found a second cluster can commit one. A member whose state has diverged must not.
 */
function whySecondCluster(replica: Replica): CoterieError | undefined {
  const paused = replica.whyPaused();
  return paused?.code === 'ERR_CORRUPT' && paused.reason === 'second-cluster' ? paused : undefined;
}

/** Undefined if the lease does not exist, including when its id now belongs to a later generation. */
function keysIn(machine: Replica['machine'], id: number, generation = 0): readonly string[] | undefined {
  const found = machine.lease(id);
  return generation === 0 || found?.generation === generation ? found?.keys : undefined;
}

function asError(error: unknown): CoterieError {
  return error instanceof CoterieError ? error : new CoterieError('ERR_PROTOCOL', { message: String(error) });
}
