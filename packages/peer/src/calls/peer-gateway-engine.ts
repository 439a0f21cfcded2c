import { CoterieError } from '@coterie/errors';
import type { CallControl, EngineStream, RangeRequest, RawBatch, RawLease } from '@coterie/kv';
import { onlyKey, type WriteRequest, type WriteResult } from '@coterie/kv/commands';
import type { ProgressWatch } from '@coterie/mvcc';
import type { GatewayEngine, Position, Positioned, ProgressRequest, Roster } from '../api/gateway-engine.js';
import type { ClientUrls, SelfReport } from '../network/client-urls.js';
import type { Replica } from '../replica/replica.js';
import { deferredStream } from './deferred-stream.js';
import type { PeerEngine } from './peer-engine.js';

const local = { consistency: 'serializable' } as const;
/** How long the member list waits for other members' client URLs, and how often it checks. */
const answerMs = 500;
const answerPollMs = 5;

/** Serves the calls of protocol gateways from a peer's engine. */
export class PeerGatewayEngine implements GatewayEngine {
  readonly #engine: PeerEngine;
  readonly #watches = new Map<number, ProgressWatch>();

  constructor(engine: PeerEngine) {
    this.#engine = engine;
  }

  async position(request: Parameters<GatewayEngine['position']>[0], control: CallControl): Promise<Position> {
    return positionOf(await this.#engine.fresh('a read', request, control));
  }

  async write(request: WriteRequest, control: CallControl): Promise<Positioned<WriteResult>> {
    const before = this.#engine.replica;
    const result = await this.#engine.write(request, control);
    // A rebuild may discard the replica right after it has applied the write.
    const replica = before ?? this.#engine.replica;
    if (replica !== undefined) return { result, position: positionOf(replica) };
    throw new CoterieError('ERR_RESULT_GONE', { message: 'the member is rebuilding its state', outcome: 'applied' });
  }

  async range(request: RangeRequest, control: CallControl): ReturnType<GatewayEngine['range']> {
    const replica = await this.#engine.fresh('a range', request, control);
    const key = request.countOnly || request.keysOnly ? undefined : onlyKey(request.range);
    if (key === undefined) return { result: await replica.machine.range(request), position: positionOf(replica) };
    // A point read opens no view.
    const { revision, entry } = await replica.machine.get(key, request.revision);
    const entries = entry === undefined ? [] : [entry];
    return { result: { revision, entries, more: false }, position: positionOf(replica) };
  }

  async lease(
    request: Parameters<GatewayEngine['lease']>[0],
    control: CallControl,
  ): ReturnType<GatewayEngine['lease']> {
    const { consistency = 'linearizable' } = request;
    const replica = await this.#engine.fresh('a lease', { consistency }, control);
    return { result: replica.machine.lease(request.id), position: positionOf(replica) };
  }

  leases(request: Parameters<GatewayEngine['leases']>[0]): EngineStream<RawLease> {
    if (request === null) return this.#engine.leases(null);
    return deferredStream(async (signal) => (await this.#engine.fresh('leases', request, { signal })).machine.leases());
  }

  watch({ id, ...request }: Parameters<GatewayEngine['watch']>[0]): EngineStream<RawBatch> {
    return deferredStream(async (signal) => {
      const { machine } = await this.#engine.fresh('a watch', local, { signal });
      const watch = machine.watch(request);
      this.#watches.set(id, watch);
      return {
        next: () => watch.next(),
        close: () => {
          this.#watches.delete(id);
          watch.close();
        },
      };
    });
  }

  async requestProgress(request: ProgressRequest, control: CallControl): Promise<Positioned<readonly number[]>> {
    const replica = await this.#engine.fresh('watch progress', local, control);
    // Nothing is applied between these lines, so every batch has the revision of the position.
    const caughtUp = request.watches.filter((id) => this.#watches.get(id)?.caughtUp === true);
    const result = request.all && caughtUp.length < request.watches.length ? [] : caughtUp;
    for (const id of result) this.#watches.get(id)!.requestProgress();
    return { result, position: positionOf(replica) };
  }

  async roster(request: Parameters<GatewayEngine['roster']>[0], control: CallControl): Promise<Positioned<Roster>> {
    const replica = await this.#engine.fresh('the member list', request, control);
    const { node, machine } = replica;
    const { clientUrls, view } = this.#engine.network;
    const answerOf = request.poll ? await this.#pollClientUrls() : undefined;
    const { conf, leader, commit, id: self } = node.status();
    const reportOf = (id: number): SelfReport | undefined => (id === self ? clientUrls.self : answerOf?.(id));
    const members = view.directory.members.map((member) => ({
      id: member.id,
      name: member.name,
      url: view.directory.urlOf(member),
      voter: conf.voters.includes(member.id) || conf.votersOutgoing.includes(member.id),
      started: member.incarnation !== '',
      clientUrls: reportOf(member.id)?.urls ?? clientUrls.lastOf(member),
      version: reportOf(member.id)?.version,
      liveBytes: reportOf(member.id)?.liveBytes,
    }));
    const { liveBytes } = machine;
    const result = { members, leader, commitIndex: commit, appliedIndex: node.appliedIndex, liveBytes };
    return { result, position: positionOf(replica) };
  }

  promote({ name }: { readonly name: string }, control: CallControl): Promise<null> {
    return this.#engine.changeMembers({ kind: 'promote', name, etcd: true }, control);
  }

  async advertise({ urls }: { readonly urls: readonly string[] }): Promise<null> {
    this.#engine.network.clientUrls.own = urls;
    return null;
  }

  /** Waits briefly for the members that are not known to be down. */
  async #pollClientUrls(): Promise<ReturnType<ClientUrls['poll']>> {
    const { clientUrls, view, deadlines } = this.#engine.network;
    const answerOf = clientUrls.poll();
    const isExpected = (id: number): boolean => view.directory.linkOfMember(id) !== undefined && !answerOf(id);
    const isDown = (name: string): boolean => this.#engine.status.problems?.some((each) => each.name === name) === true;
    const answered = (): boolean =>
      !view.directory.members.some(
        ({ id, name, incarnation }) => incarnation !== '' && isExpected(id) && !isDown(name),
      );
    if (!answered()) await deadlines.until('client URLs', {}, answerMs, answerPollMs, answered).catch(() => undefined);
    return answerOf;
  }
}

function positionOf({ identity, node, machine }: Replica): Position {
  const { revision, compactRevision } = machine;
  return { clusterUid: identity.uid!, memberId: identity.memberId!, term: node.term, revision, compactRevision };
}
