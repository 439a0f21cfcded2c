import { CoterieError, hasCode } from '@coterie/errors';
import type { EngineStream, RawBatch, RawEvent, WatchRequest } from '@coterie/kv';
import { SeededRandom } from '@coterie/raft/testing';
import { changeOf, wanted, type Change } from '../checks/change-log.js';
import { RemoteHost } from '../remote/remote-host.js';
import type { RunUntil } from '../run-until.js';
import { SimMember } from '../sim-member.js';
import type { ClientHistory } from './client-history.js';
import type { ClientHost } from './client-host.js';
import type { SimWorld } from '../sim-world.js';
import { clientKeys, SimClient } from './sim-clients.js';

/** One delivered event. */
export interface SeenEvent {
  readonly change: Change;
  /** With `prev`: the previous entry, or null if there was none. */
  readonly prev: { readonly value: string; readonly modRevision: number } | null | undefined;
}

/** One delivered batch. */
export interface SeenBatch {
  readonly kind: RawBatch['kind'];
  readonly revision: number;
  readonly events: readonly SeenEvent[];
}

/** One connection of a watcher, from its opening to its end. */
export interface WatchSession {
  readonly host: ClientHost;
  readonly request: WatchRequest;
  /** The state at the call. `writes` is the length of the history; a member that is `joining` may start late. */
  readonly before: Readonly<Record<'shown' | 'writes' | 'connections', number> & { joining: boolean }>;
  /** A compaction that the watch has outlived on a healthy connection, or 0. It must never end for that one. */
  passed: number;
  readonly batches: SeenBatch[];
  /** The revision that ERR_COMPACTED or ERR_WATCH_OVERFLOW named. */
  ended?: { readonly code: string; readonly revision: number };
}

interface OpenWatch {
  readonly session: WatchSession;
  readonly close: () => void;
}

/** The most changes recorded per connection. A watcher that has seen more closes it. */
const keptMax = 5000;
/** This share of the worlds with remote clients opens a crowd of watches on one of them. So may a rebuild. */
const crowdShare = 0.1;
const crowdSize = 300;
const crowdMs = 10_000;
/** Time for a member to notify its watches of a compaction. */
const noticeMs = 1000;
const catchUpMs = 60_000;

/**
 * Watchers that come and go during the faults. Like an application's client, each moves from member to member, and
 * resumes where it stopped or at an old revision.
 */
export class SimWatchers {
  readonly sessions: WatchSession[] = [];
  readonly #world: SimWorld;
  readonly #history: ClientHistory;
  readonly #untilMs: number;
  /** The open watches with a fast consumer, and how to close each open watch. */
  readonly #fast = new Set<WatchSession>();
  readonly #closers = new Set<() => void>();
  /** Makes the watchers' own reads and writes. */
  readonly #client: SimClient;
  /** Draws what only worlds with remote clients have, including the watchers that use no other handle. */
  readonly #remote: SeededRandom;

  constructor(world: SimWorld, history: ClientHistory, seed: number) {
    this.#world = world;
    this.#history = history;
    this.#client = new SimClient(world, history, 'w', seed * 31 + 0x3a7c5);
    this.#remote = new SeededRandom(Math.imul(seed, 0xc2b2ae35) ^ 0xca11);
    this.#untilMs = world.parameters.simulatedMs;
    world.counts.declare(['watch resumed', 'watch of a compacted revision', 'watch overflowed', 'watch bookmarked']);
    const random = new SeededRandom(seed * 31 + 0x3a7c4);
    for (let i = random.pick([0, 1, 2, 4]); i > 0; i--) this.#follow(random, drawRequest(random));
    if (world.parameters.remotes === 0) return;
    world.counts.declare(['watch outlived a compaction', 'crowd of watches']);
    for (let i = 0; i < world.parameters.remotes; i++) this.#follow(this.#remote, drawRequest(this.#remote));
    if (this.#remote.chance(crowdShare)) world.time.schedule(this.#remote.nextInt(this.#untilMs), () => this.#crowd());
    world.events.on('rebuild', () => {
      if (world.counts.of('crowd of watches') === 0 && this.#remote.chance(0.5)) this.#crowd();
    });
  }

  /** After the faults, every open watch must deliver what has been written. Then all are closed. */
  async finish(runUntil: RunUntil): Promise<void> {
    const { log } = this.#world.recorder;
    const last = log.next - 1;
    for (const session of this.#fast) {
      const { host, request, batches } = session;
      let due = last;
      while (due > 0 && !log.at(due).some((change) => wanted(request, change))) due--;
      const done = (): boolean => !this.#fast.has(session) || (batches.at(-1)?.revision ?? -1) >= due;
      if (!done() && !(await runUntil(done, catchUpMs)))
        this.#world.report(`watch: at ${host.name} Reliable: revision ${due} does not arrive after the faults`);
    }
    for (const close of this.#closers) close();
  }

  /** Its keys change rarely, so the crowd costs little except when its connection breaks. */
  #crowd(): void {
    const { alive } = this.#world.remotes;
    if (alive.length === 0 || this.#world.time.now >= this.#untilMs) return;
    this.#world.counts.add('crowd of watches');
    const host = this.#remote.pick(alive);
    for (let i = 0; i < crowdSize; i++) {
      const ranges = [{ start: `twin/key/${i}`, end: `twin/key/${i}\0` }];
      const request = { ranges, prev: false, initial: false, progress: false, overflow: 'resume' } as const;
      this.#world.time.schedule(crowdMs, this.#watch(host, request, 0, () => undefined).close);
    }
  }

  /** Opens a watch with this request on a random host, after a random delay. */
  #follow(random: SeededRandom, request: WatchRequest): void {
    const { time } = this.#world;
    time.schedule(1 + random.nextInt(2000), () => {
      if (time.now >= this.#untilMs) return;
      const hosts: readonly ClientHost[] =
        random === this.#remote ? this.#world.remotes.alive : this.#world.clientHosts;
      if (hosts.length === 0) this.#follow(random, request);
      else this.#open(random, random.pick(hosts), request);
    });
  }

  #open(random: SeededRandom, host: ClientHost, request: WatchRequest): void {
    const { time, parameters } = this.#world;
    const calls = parameters.remotes > 0 ? this.#remote : undefined;
    const leave = time.now + random.nextInt(20_000) * (calls?.pick([1, 1, 4]) ?? 1);
    const slowMs = random.chance(0.3) ? 1 + random.nextInt(500) : 0;
    let over = false;
    const { session, close } = this.#watch(host, request, slowMs, () => {
      over = true;
      this.#follow(random, this.#next(random, session));
    });
    // Before the watch is ready.
    if (calls?.chance(0.5) === true) void this.#client.put(host);
    if (calls?.chance(0.3) === true) this.#reset(host);
    if (calls?.chance(0.3) === true && slowMs === 0) time.schedule(noticeMs, () => void this.#compact(session));
    // Closes the watch when its time is up or its process is gone.
    const poll = (): void => {
      if (host.dead || time.now >= leave) close();
      if (over) return;
      if (time.now < this.#untilMs && calls?.chance(0.2) === true) void this.#client.get(host, 'serializable');
      time.schedule(500, poll);
    };
    poll();
  }

  /** Compacts up to the present, under a watch that has been live since it opened. */
  async #compact(session: WatchSession): Promise<void> {
    const { time, recorder, remotes, counts } = this.#world;
    const { host, request, batches } = session;
    if (time.now >= this.#untilMs || !this.#fast.has(session) || batches.length === 0) return;
    if (request.initial || request.fromRevision !== undefined) return;
    const [revision, at] = [recorder.log.next - 1, this.#history.writes.length];
    await this.#client.compact(host, revision);
    if (this.#history.writes[at]?.state !== 'acked') return;
    await new Promise<void>((wake) => time.schedule(noticeMs, wake));
    // An answer shows that the connection still works, and arrives after what the member sent before.
    const answered = await host.engine.get({ key: 'probe', consistency: 'serializable' }, {}).catch(() => undefined);
    if (answered === undefined || remotes.connections(host) !== session.before.connections) return;
    if (!this.#fast.has(session)) return;
    session.passed = revision;
    counts.add('watch outlived a compaction');
    this.#reset(host);
  }

  /** Breaks a remote client's connection within a round trip, which random faults rarely do. */
  #reset(host: ClientHost): void {
    const { time, remotes, parameters } = this.#world;
    if (!(host instanceof RemoteHost) || !parameters.families.includes('clients')) return;
    if (time.now < this.#untilMs) time.schedule(2 * remotes.latencyMs * this.#remote.next(), () => remotes.reset(host));
  }

  /** Opens a watch and records what it delivers. It may end only for a documented reason. */
  #watch(host: ClientHost, request: WatchRequest, slowMs: number, onEnd: () => void): OpenWatch {
    const [world, history] = [this.#world, this.#history];
    const joining = host instanceof SimMember && host.engine.status.state === 'starting';
    const connections = world.remotes.connections(host);
    const before = { shown: history.shown(host), writes: history.writes.length, joining, connections };
    const session: WatchSession = { host, request, before, passed: 0, batches: [] };
    this.sessions.push(session);
    const rebuilds = host instanceof SimMember ? host.rebuilds : 0;
    const stream = host.engine.watch(request);
    const close = (): void => {
      if (!this.#closers.delete(close)) return;
      this.#fast.delete(session);
      stream.close();
      onEnd();
    };
    const over = (): boolean => host.dead || !this.#closers.has(close);
    this.#closers.add(close);
    if (slowMs === 0) this.#fast.add(session);
    this.#pull(session, stream, slowMs, over).then(close, (error: unknown) => {
      if (hasCode(error, 'ERR_COMPACTED')) {
        session.ended = { code: error.code, revision: error.compactRevision };
        world.counts.add('watch of a compacted revision');
      } else if (hasCode(error, 'ERR_WATCH_OVERFLOW')) {
        session.ended = { code: error.code, revision: error.revision };
        world.counts.add('watch overflowed');
      } else if (!(
        error instanceof CoterieError &&
        (over() || isOwnFailure(host, error, rebuilds) || this.#lostItsView(session, error))
      ))
        world.report(`watch: at ${host.name} Ends: ${String(error)}`);
      close();
    });
    return { session, close };
  }

  /** Writes take priority: a member whose disk fails ends the initial states that it can no longer preserve. */
  #lostItsView({ host, request, batches }: WatchSession, { code }: CoterieError): boolean {
    if (code !== 'ERR_OVERLOADED' || !request.initial || batches.some(({ kind }) => kind === 'synced')) return false;
    const sources = host instanceof SimMember ? [host.machine] : [...this.#world.machines.values()];
    return sources.some(({ allowedErrors }) => allowedErrors.storage);
  }

  async #pull(
    session: WatchSession,
    stream: EngineStream<RawBatch>,
    slowMs: number,
    over: () => boolean,
  ): Promise<void> {
    let kept = 0;
    for (let batches = await stream.next(); batches !== undefined; batches = await stream.next()) {
      if (over()) return;
      for (const { kind, revision, events } of batches) {
        if (kind === 'progress') this.#world.counts.add('watch bookmarked');
        // A watch that names its revision opens with that one, which may not exist yet.
        if (kind !== 'opened' || session.request.fromRevision === undefined) this.#history.show(session.host, revision);
        session.batches.push({ kind, revision, events: events.map((event) => seenEvent(event, kind, revision)) });
        kept += events.length;
      }
      if (kept > keptMax) return;
      if (slowMs > 0) await new Promise<void>((wake) => this.#world.time.schedule(slowMs, wake));
    }
    if (!over()) this.#world.report(`watch: at ${session.host.name} Ends: without an error, and nothing was closed`);
  }

  #next(random: SeededRandom, { request, batches, ended }: WatchSession): WatchRequest {
    const last = batches.at(-1)?.revision;
    const { initial: _, ...same } = request;
    if (ended !== undefined) {
      const from = ended.code === 'ERR_COMPACTED' ? ended.revision : ended.revision + 1;
      return { ...same, initial: false, fromRevision: Math.max(1, from) };
    }
    if (random.chance(random === this.#remote ? 0.7 : 0.2)) return drawRequest(random);
    // Some old revision, most likely one that is compacted by now.
    if (random.chance(0.2)) {
      const { next } = this.#world.recorder.log;
      return { ...same, initial: false, fromRevision: Math.max(1, next - random.nextInt(2000)) };
    }
    if (last === undefined) return request;
    this.#world.counts.add('watch resumed');
    return { ...same, initial: false, fromRevision: last + 1 };
  }
}

/**
 * A peer's watches end when its own disk fails or it loses its membership. A remote client has no such excuse.
 *
 * @param rebuilds the count when the watch opened. A slow consumer may see the error only after the disk is repaired
 */
function isOwnFailure(host: ClientHost, error: CoterieError, rebuilds: number): boolean {
  if (!(host instanceof SimMember)) return false;
  // A rebuild outlives the process that saw the fault. The `rebuild` check judges whether it had a reason.
  const rebuilding = host.engine.status.state === 'rebuilding';
  if (error.code === 'ERR_CORRUPT' && (rebuilding || host.gaveUpId || host.rebuilds > rebuilds)) return true;
  return host.machine.explains(error) || (error.code === 'ERR_REMOVED' && host.removed);
}

function drawRequest(random: SeededRandom): WatchRequest {
  const key = random.pick(clientKeys);
  const only = random.pick(['put', 'delete', undefined, undefined] as const);
  return {
    ranges: random.pick([
      [{ start: '' }],
      [{ start: 'key/', end: 'key0' }],
      [{ start: key, end: `${key}\0` }],
      [
        { start: 'key/05', end: 'key/15' },
        { start: 'key/10', end: 'key/20' },
        { start: 'sum/', end: 'sum0' },
      ],
    ]),
    prev: random.chance(0.4),
    ...(only === undefined ? {} : { only }),
    initial: random.chance(0.3),
    progress: random.chance(0.5),
    overflow: random.pick(['resume', 'resume', 'error']),
  };
}

function seenEvent(event: RawEvent, kind: RawBatch['kind'], revision: number): SeenEvent {
  const at = kind === 'change' || event.type === 'delete' ? revision : event.entry.modRevision;
  const { prev } = event;
  return {
    change: changeOf(event, at),
    prev: prev === undefined ? null : { value: Buffer.from(prev.value).toString(), modRevision: prev.modRevision },
  };
}
