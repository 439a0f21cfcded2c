import { CoterieError, toPlainError } from '@coterie/errors';
import type { CallControl, EngineStream, TracedCommit } from '@coterie/kv';
import type { NodeId, TransportCaller } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { PeerStatus, StopReason } from '../api/engine.js';
import { drawUid, type Identity } from '../data-dir/identity.js';
import { requireLog } from '../data-dir/member-log.js';
import type { MemberLog } from '../data-dir/storage.js';
import { createFirstLog } from '../membership/first-log.js';
import { checkIdentity, mayBootstrap, startingIdentity } from '../membership/identity-check.js';
import { withoutOtherHistory } from '../membership/other-history.js';
import { Reconnector } from '../membership/reconnector.js';
import { ChannelLane } from '../network/channels/channel-lane.js';
import { ClusterView } from '../network/cluster-view.js';
import type { ControlMessage } from '../network/control-message.js';
import { LinkDirectory } from '../network/link-directory.js';
import { MemberTransport, noTransport } from '../network/member-transport.js';
import { withBoundPort } from '../options/host-defaults.js';
import { asCoterieError, closedError, DamagedStore, removedError } from '../replica/peer-errors.js';
import type { Replica } from '../replica/replica.js';
import { flushChannels } from './flush-channels.js';
import { Joining } from './joining.js';
import { LatestValue } from './latest-value.js';
import { answerProbe, PeerDiscovery } from './peer-discovery.js';
import { supportedLevel, type PeerParts } from './peer-parts.js';
import { PendingCalls } from './pending-calls.js';
import { prepareToStop, retire } from './prepare-to-stop.js';
import { RebuildBudget, Rebuilding } from './rebuilding.js';
import { Running, type RunningHost } from './running.js';
import type { Stage, Stopped } from './stage.js';
import { statusOf } from './status.js';
import { StoredIdentity } from './stored-identity.js';

/** A peer's state machine from start to stop: decides which {@link Stage} comes next. */
export class PeerLifecycle {
  readonly view: ClusterView;
  readonly channels: ChannelLane;
  readonly status: LatestValue<PeerStatus>;
  /** Calls that wait for a replica. */
  readonly pendingCalls: PendingCalls<Replica>;
  readonly stopped: Promise<StopReason>;
  /** Replicas that were closed because the cluster had dropped this member. Their state was valid. */
  readonly dropped = new WeakSet<Replica>();
  /** Set while this peer removes itself with `leave()`. Its removal is then no error. */
  leaving = false;
  readonly #identity: StoredIdentity;
  readonly #settleStopped: (stopped: StopReason) => void;
  readonly #parts: PeerParts;
  readonly #deadlines: Deadlines;
  readonly #transport: MemberTransport;
  readonly #host: RunningHost;
  readonly #rebuilds: RebuildBudget;
  readonly #discovery: PeerDiscovery | undefined;
  #stage: Stage = { name: 'starting', replica: undefined, refusal: undefined };
  /** The pending transition to the next stage. Never rejects. */
  #transition: Promise<void> = Promise.resolve();
  /** The log of the last abandoned replica, which may still be closing in a stage without a replica. */
  #previousLog: MemberLog | undefined;
  #shownRevision = 0;
  #left = false;
  #closing: Promise<null> | undefined;

  constructor(given: PeerParts, deadlines: Deadlines) {
    const parts = given.discovery === undefined ? given : { ...given, join: () => this.#discovery!.joinUrls() };
    const directory = new LinkDirectory(parts.name, parts.peers, parts.url);
    const view = new ClusterView(parts, directory);
    const links = parts.transport ?? noTransport;
    const transport = new MemberTransport(links, directory, parts.clusterId, view.problems);
    this.#parts = parts;
    this.#deadlines = deadlines;
    this.view = view;
    this.#transport = transport;
    const revision = (): number => Math.max(this.#shownRevision, this.#stage.replica?.machine.revision ?? 0);
    const failed = (error: CoterieError): void => this.#fail(error);
    const lane = { ...parts.ports, heartbeatMs: parts.options.heartbeatMs, revision, failed };
    this.channels = transport.channels = new ChannelLane(lane, directory, (link, piece) =>
      links.sendBytes(link, piece),
    );
    this.#identity = new StoredIdentity(parts.storage, parts.logger);
    directory.onBook = (book) => this.#identity.note({ book });
    transport.clientUrls.store = {
      read: () => this.#identity.value?.clientUrls ?? [],
      write: (clientUrls) => this.#identity.note({ clientUrls }),
    };
    transport.clientUrls.liveBytes = () => this.#stage.replica?.machine.liveBytes;
    directory.onLinks = () => {
      view.problems.sync();
      transport.syncLinks();
    };
    this.pendingCalls = new PendingCalls(deadlines);
    this.#rebuilds = new RebuildBudget(parts.ports.clock);
    this.status = new LatestValue(statusOf(parts.name, this.#stage, view));
    let settle!: (stopped: StopReason) => void;
    this.stopped = new Promise((resolve) => (settle = resolve));
    this.#settleStopped = settle;
    const ends = (stage: object, end: () => void): void => {
      if (stage === this.#stage) end();
    };
    const reconnector = new Reconnector({
      directory,
      transport,
      problems: view.problems,
      clock: parts.ports.clock,
      join: parts.join,
      supportedLevel: supportedLevel(parts),
      identity: () => this.#identity.value,
      discovered: () => this.#discovery?.strangerUrls() ?? [],
      answered: (message) => this.#onControl(0, message),
    });
    this.#host = {
      parts,
      view,
      transport,
      reconnector,
      identity: () => this.#identity.value!,
      saveIdentity: (identity) => this.#identity.save(identity),
      noteIdentity: (fields) => this.#identity.note(fields),
      status: () => this.status.value,
      isCurrent: (stage) => stage === this.#stage,
      runIfCurrent: (stage, work) => this.#runIfCurrent(stage, work),
      changed: () => this.publish(),
      refuse: (error) => this.pendingCalls.fail(error),
      removed: (stage, permanently) => ends(stage, () => this.#removed(permanently)),
      failed: (stage, error) => ends(stage, () => this.#fail(error)),
      damaged: (member, error) => ends(member, () => this.#rebuild(member.identity, error, member.replica)),
      rolledBack: (member, error) => ends(member, () => this.#resetIdentity(member.replica, error)),
    };
    this.#discovery =
      parts.discovery &&
      new PeerDiscovery(this.#host, parts.discovery, {
        founded: (identity) => (this.#stage.name === 'joining' ? this.#stage.found(identity) : undefined),
        failed: (error) => this.#fail(error),
      });
  }

  get tracedCommits(): EngineStream<TracedCommit> {
    return this.#transport.traces.commits;
  }

  get clientUrls(): MemberTransport['clientUrls'] {
    return this.#transport.clientUrls;
  }

  get stage(): Stage {
    return this.#stage;
  }

  /**
   * The highest revision that an abandoned replica has served. Its successor starts from an earlier state, and must not
   * serve reads until it has reached this revision.
   */
  get shownRevision(): number {
    return this.#shownRevision;
  }

  /**
   * Waits until a pending identity reset has finished.
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED
   */
  async untilReset(control: CallControl): Promise<void> {
    if (this.#stage.name !== 'resetting') return;
    await this.#deadlines.race('giving up the old id', control, 0, () => this.#transition);
  }

  /** @throws CoterieError ERR_INVALID_ARGUMENT if the transport would not dial the address */
  checkAddress(address: string): void {
    this.#transport.checkAddress(address);
  }

  publish(): void {
    this.status.set(statusOf(this.#parts.name, this.#stage, this.view));
    this.#parts.meter?.log.update(this.status.value);
  }

  // ------------------------------------------------------------------------------------------------------------- start

  /**
   * Opens the data and listens, without waiting for other peers. Nothing is written until the directory's owner is
   * checked and the address is bound.
   *
   * @throws CoterieError ERR_DATA_DIR_IN_USE, ERR_DATA_DIR_MISMATCH, ERR_CORRUPT, ERR_STORAGE, ERR_LISTEN
   */
  async start(): Promise<void> {
    const { storage, clusterId, ports, join, transport } = this.#parts;
    const { directory } = this.view;
    const found = storage.inspect();
    const options = { hasJoin: join !== undefined, solo: transport === undefined };
    if (found !== undefined) checkIdentity(found, clusterId, directory, storage.path, options);
    if (found?.removed !== true) {
      directory.enter(found ?? {});
      await this.#listen();
      // With port 0, the address is known only now.
      directory.url = withBoundPort(directory.url, this.#transport.address);
    }
    try {
      await storage.open();
      const identity = startingIdentity(found, clusterId, directory, ports.random, storage.inMemory === true);
      this.#identity.value = identity;
      if (identity !== found) this.#identity.save(identity);
      if (identity.removed === true) this.#removed(false);
      else if (identity.memberId !== undefined) {
        requireLog(storage, identity);
        this.#transport.hold();
        await this.#open(identity);
      } else if (directory.others.length === 0 && mayBootstrap(identity, options.hasJoin))
        await this.#bootstrapAlone(identity);
      else this.#startJoining(identity);
    } catch (error) {
      this.#discovery?.stop();
      await this.#transport.close();
      await storage.release();
      throw asCoterieError(error, 'the data directory cannot be opened');
    }
  }

  #listen(): Promise<void> {
    return this.#transport.listen({
      electionTimeoutMs: this.#parts.options.electionTimeoutMs,
      onMessages: (messages) => this.#stage.replica?.node.receive(messages),
      onForwarded: (bytes, from) => this.#stage.replica?.node.receiveForwarded(bytes, from),
      onArriving: (member) => this.#stage.replica?.node.arriving(member),
      onControl: (link, message) => this.#onControl(link, message),
      onRequest: (caller, message) => this.#onRequest(caller, message),
      onOtherRequest: (caller, bytes) =>
        this.#discovery?.onRequest(caller, bytes) ?? answerProbe(bytes, this.#identity.value, this.view.directory.url),
      onSnapshot: (from, meta) =>
        this.#stage.onSnapshot?.(from, meta) ?? Promise.reject(new Error('no snapshot is wanted now')),
      onUnreachable: (member, reason) => this.#stage.replica?.node.unreachable(member, reason),
      onProblems: () => this.publish(),
    });
  }

  /** @param link 0 for the answer to a request */
  #onControl(link: NodeId, received: ControlMessage): void {
    this.#runIfCurrent(this.#stage, () => {
      const message = withoutOtherHistory(received, this.#stage.replica, this.view.directory);
      if (this.#isMember) this.#host.reconnector.observe(message);
      this.#stage.onControl?.(link, message);
    });
  }

  #onRequest(caller: TransportCaller, received: ControlMessage): ControlMessage {
    const stage = this.#stage;
    let answer: ControlMessage | undefined;
    this.#runIfCurrent(stage, () => {
      const message = withoutOtherHistory(received, this.#stage.replica, this.view.directory);
      if (this.#isMember) this.#host.reconnector.observe(message, caller);
      if (stage.name === 'running' || stage.name === 'joining') answer = stage.onRequest(caller, message);
    });
    return answer ?? this.#identity.describe(this.view.directory);
  }

  get #isMember(): boolean {
    return this.#stage.name === 'running' || this.#stage.name === 'rebuilding';
  }

  // ------------------------------------------------------------------------------------------------------- transitions

  #enter<Next extends Stage>(next: Next): Next {
    const past = this.#stage;
    this.#stage = next;
    this.#host.reconnector.cancel();
    past.leave?.(next.refusal);
    return next;
  }

  /** @param after why a former member rejoins */
  #startJoining(identity: Identity, after?: CoterieError): void {
    const joined = (next: Identity): void => {
      this.#transition = this.#becomeMember(next);
    };
    const renew = (reason: CoterieError): void => this.#resetIdentity(undefined, reason);
    this.view.directory.enter(identity);
    this.#enter(new Joining(this.#host, identity, after, { joined, renew }));
    this.#discovery?.follow(identity);
  }

  async #bootstrapAlone(identity: Identity): Promise<void> {
    const { ports } = this.#parts;
    const { url } = this.view.directory;
    const founders = [{ name: identity.name, url, incarnation: identity.incarnation }];
    await this.#becomeMember({ ...identity, uid: drawUid(ports.random), memberId: 1, founders });
    if (this.#stage.name === 'stopped') throw this.#stage.refusal;
  }

  async #becomeMember(identity: Identity): Promise<void> {
    const { storage } = this.#parts;
    try {
      await createFirstLog(storage, identity);
      // The identity is saved after the log exists. A crash before this line repeats the join, and a crash after it
      // finds a complete member.
      this.#identity.save(identity);
      if (this.#stage.name !== 'stopped') await this.#open(identity);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Starts the member, or rebuilds its state if that is damaged. */
  async #open(identity: Identity): Promise<void> {
    const { directory } = this.view;
    directory.enter(identity);
    this.#transport.enter(identity.uid!, identity.memberId!);
    this.#discovery?.follow(identity);
    const condemned = this.#parts.storage.condemned();
    if (condemned !== undefined) {
      this.#rebuild(identity, new CoterieError('ERR_CORRUPT', { message: condemned.reason }), undefined);
      return;
    }
    const running = this.#enter(new Running(this.#host, identity));
    try {
      const replica = await running.open();
      if (replica === undefined) return;
      this.pendingCalls.admit(replica);
      this.publish();
    } catch (error) {
      const repairable = error instanceof DamagedStore && directory.others.length > 0;
      if (!repairable || this.#stage !== running) throw error;
      this.#rebuild(identity, error.cause, undefined);
    }
  }

  /** Refuses all calls until the state is rebuilt. */
  #rebuild(identity: Identity, reason: CoterieError, replica: Replica | undefined): void {
    const rebuilding = this.#enter(new Rebuilding(this.#host, identity, reason));
    // The revision of a diverged state means nothing.
    if (replica?.machine.damage !== undefined) this.#hasShown(replica);
    replica?.halt(rebuilding.refusal);
    this.#previousLog = replica?.log;
    this.#transition = rebuilding
      .run(replica, this.#rebuilds)
      .then(async (replaced) => {
        if (this.#stage !== rebuilding) return;
        if (replaced === undefined) await this.#open(identity);
        else this.#resetIdentity(undefined, replaced);
      })
      .catch((error: unknown) => this.#fail(error));
    this.pendingCalls.fail(rebuilding.refusal);
    this.publish();
  }

  /** A rolled-back disk is treated as wiped: it must never vote under its old id again. */
  #resetIdentity(replica: Replica | undefined, reason: CoterieError): void {
    const { ports, logger } = this.#parts;
    this.channels.enter(undefined);
    // The new identity must be durable before this peer sends another message.
    const fresh = this.#identity.renew(this.view.directory, ports.random);
    logger.error({ error: reason.message }, 'this peer gives up its id and joins as a new member');
    // The state is old but belongs to this cluster, so later reads must not go back behind it.
    if (replica !== undefined) this.#hasShown(replica);
    if (replica !== undefined && reason.code === 'ERR_NO_LEADER') this.dropped.add(replica);
    this.#previousLog = replica?.log;
    const resetting = this.#enter({ name: 'resetting', replica: undefined, refusal: reason });
    this.#transition = Promise.resolve(replica?.close(reason))
      .then(() => {
        if (this.#stage === resetting) this.#startJoining(fresh, reason);
      })
      .catch((error: unknown) => this.#fail(error));
    this.publish();
  }

  #hasShown({ machine }: Replica): void {
    this.#shownRevision = Math.max(this.#shownRevision, machine.revision);
  }

  // --------------------------------------------------------------------------------------------------------------- end

  #runIfCurrent(stage: object, work: () => void): void {
    if (stage !== this.#stage) return;
    try {
      work();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    if (this.#stage.name === 'stopped') return;
    const shown = asCoterieError(error, 'the peer stopped itself');
    this.#parts.logger.error(
      { warning: 'STOPPED', error: shown.message, code: shown.code },
      'the peer has stopped serving',
    );
    this.#stop('failed', shown);
  }

  #removed(permanently: boolean): void {
    if (permanently) this.#identity.note({ removed: true });
    this.#stop('removed', removedError());
  }

  /** Enters the final stage. */
  #end(state: Stopped['state'], error: CoterieError): Stopped {
    const stopped: Stopped = { name: 'stopped', state, replica: this.#stage.replica, refusal: error };
    this.#enter(stopped);
    this.#discovery?.stop();
    this.pendingCalls.fail(error);
    this.channels.close(error);
    return stopped;
  }

  /** Leaves the quorum permanently. The data directory stays locked until `close`. */
  #stop(state: 'removed' | 'failed', error: CoterieError): void {
    const { replica } = this.#end(state, error);
    replica?.halt(error);
    this.publish();
    // After `leave()`, the close that follows settles it.
    this.#left = state === 'removed' && this.leaving;
    if (!this.#left) this.#settleStopped({ reason: state, error: toPlainError(error) });
    void this.#transport.close().catch(() => undefined);
    void replica?.machine.close().catch(() => undefined);
  }

  /** Transfers leadership, then stops. Always resolves within `closeTimeoutMs`. Idempotent. */
  close(): Promise<null> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<null> {
    const closed = closedError();
    const deadlines = this.#deadlines;
    const { storage, closeTimeoutMs, ports } = this.#parts;
    const retirement = this.#stage.name === 'running' ? this.#stage.retirement : undefined;
    const spentMs = retirement && (await retire(retirement, this.#parts, deadlines, closeTimeoutMs / 2));
    let limitMs = closeTimeoutMs - (spentMs ?? 0);
    const time = { clock: ports.clock, startMs: ports.clock.now(), limitMs };
    const serving = this.#stage.name === 'running' ? this.#stage.replica : undefined;
    await prepareToStop(serving, this.#parts, deadlines, limitMs / 4);
    if (serving !== undefined) await deadlines.within(serving.machine.checkpointIfWorth(), limitMs / 8);
    if (this.channels.links !== undefined) limitMs = await flushChannels(this.channels.links, deadlines, time);
    const stopped = this.#stage.name === 'stopped' ? this.#stage : this.#end(undefined, closed);
    const { replica } = stopped;
    const network = [this.#transport.close(), this.#discovery?.close(deadlines, limitMs / 8)];
    await deadlines.within(this.#transition, limitMs / 4);
    const ending = Promise.allSettled([replica?.close(closed), this.#transition]);
    await deadlines.within(Promise.allSettled([ending, ...network]), (limitMs * 3) / 8);
    // Gives up on an unresponsive disk. This has no effect on a log that has closed.
    replica?.log.abandon();
    this.#previousLog?.abandon();
    const released = ending.then(() => storage.release());
    await deadlines.within(released, limitMs / 8);
    this.#stage = { ...stopped, state: 'closed' };
    this.publish();
    this.status.close();
    this.tracedCommits.close();
    deadlines.close(closed);
    this.#settleStopped({ reason: this.#left ? 'left' : 'closed' });
    return null;
  }
}
