import { CoterieError } from '@coterie/errors';
import type { NodeId, TransportCaller } from '@coterie/raft';
import { isRestoredUid } from '@coterie/session';
import type { Identity } from '../data-dir/identity.js';
import { mayBootstrap } from '../membership/identity-check.js';
import { Joiner, type JoinerHost } from '../membership/joiner.js';
import { isSameUrl } from '../membership/member-url.js';
import { refusingPeers } from '../membership/reconnector.js';
import { UrlJoiner } from '../membership/url-joiner.js';
import type { ControlMessage } from '../network/control-message.js';
import type { Destination } from '../network/member-transport.js';
import { Requests } from '../network/requests.js';
import type { StageHost } from './stage-host.js';

/** The interval at which a joining peer polls the others. */
const joinPollMs = 200;

/** The ways out of the joining stage. */
export interface JoiningOutcomes {
  /** This peer has become a member. */
  joined(identity: Identity): void;
  /** This peer needs a new incarnation. */
  renew(reason: CoterieError): void;
}

/**
 * The stage in which a peer that is not a member yet joins its cluster, or bootstraps it with the others. It uses the
 * links of its static list, and requests to the addresses that those do not reach.
 */
export class Joining {
  readonly name = 'joining';
  readonly replica = undefined;
  readonly refusal = undefined;
  readonly onSnapshot = undefined;
  readonly #host: StageHost;
  readonly #joiner: Joiner | undefined;
  readonly #requests: Requests;
  readonly #timer: unknown;
  readonly #joined: (identity: Identity) => void;
  #done = false;
  /** The member that last looked for this peer's name here, at its own address and its recorded one. */
  #caller: readonly Destination[] = [];

  /** @param after why a former member rejoins */
  constructor(host: StageHost, identity: Identity, after: CoterieError | undefined, outcomes: JoiningOutcomes) {
    const { parts, view, transport } = host;
    const { directory } = view;
    const { clock, turns } = parts.ports;
    this.#host = host;
    this.#requests = new Requests(transport, clock);
    const common = this.#joinerHost(identity, outcomes);
    this.#joined = (next) => common.joined(next);
    this.#joiner = directory.others.length === 0 ? undefined : new Joiner(common, identity, directory.url);
    const during = (work: () => void): void => host.runIfCurrent(this, () => (this.#done ? undefined : work()));
    const seeds = (): readonly Destination[] => [...this.#seeds(identity, common.joinOnly === true), ...this.#caller];
    const byUrl = new UrlJoiner({ ...common, requests: this.#requests, seeds, during }, identity);
    const reason = after?.code === 'ERR_CORRUPT' ? 'rolled-back' : 'not-admitted';
    const tick = (): void =>
      during(() => {
        this.#reportOwnSeed(seeds());
        if (after !== undefined) view.problems.report({ name: identity.name, reason }, after);
        if (this.#joiner !== undefined && this.#caller.length > 0 && byUrl.knowsLeader) this.#joiner.changed = true;
        this.#joiner?.tick();
        if (transport.carriesRequests && !this.#done) byUrl.tick();
        if (view.changed(undefined)) host.changed();
      });
    this.#timer = clock.setInterval(tick, joinPollMs);
    turns.defer(tick);
  }

  onControl(link: NodeId, message: ControlMessage): void {
    if (!this.#done && link !== 0) this.#joiner?.onControl(link, message);
  }

  /**
   * A leader calls its silent members. So a wiped member finds its cluster even if its options name only former ones.
   * A restored member calls the addresses of its `cluster.join`. It may be only a trial, so this peer does not join it.
   */
  onRequest({ credential }: TransportCaller, message: ControlMessage): undefined {
    const { name } = this.#host.parts;
    if (credential === 'none' || message.type !== 'who' || message.url === undefined) return;
    if (this.#joiner !== undefined && isRestoredUid(message.uid ?? 0)) this.#joiner.restored = message;
    const wanted = credential === 'cluster' && message.book?.members.some((member) => member.name === name) === true;
    if (!wanted) return;
    const recorded = message.book?.members.find(({ incarnation }) => incarnation === message.incarnation)?.url;
    this.#caller = [message.url, recorded || message.url].map((address) => ({ name: message.name, address }));
  }

  /** Discovery has made this peer a founder. */
  found(identity: Identity): void {
    if (!this.#done) this.#joined(identity);
  }

  leave(): void {
    this.#done = true;
    this.#host.parts.ports.clock.clearInterval(this.#timer);
    this.#requests.cancel();
  }

  #joinerHost(identity: Identity, outcomes: JoiningOutcomes): JoinerHost {
    const host = this.#host;
    const { view, transport } = host;
    const { featureLevel, ports, join, learner, zone } = host.parts;
    return {
      directory: view.directory,
      random: ports.random,
      now: () => ports.clock.now(),
      learner,
      zone,
      supportedLevel: featureLevel,
      joinOnly: !mayBootstrap(identity, join !== undefined),
      joined: (next) => {
        this.leave();
        view.problems.joined();
        outcomes.joined(next);
      },
      renew: (reason) => outcomes.renew(reason),
      persist: (next) => host.saveIdentity(next),
      send: (link, message) => transport.sendControl(link, message),
      report: (error, objection) => view.problems.report(objection, error),
      problem: (error, objection) => {
        view.problems.report(objection, error);
        host.refuse(error);
      },
    };
  }

  /** All replicas were given the same `cluster.join`, the first one too. Discovery reports its own state. */
  #reportOwnSeed(seeds: readonly Destination[]): void {
    const { parts, view } = this.#host;
    if (parts.discovery !== undefined || seeds.length === 0) return;
    if (!seeds.every(({ address }) => isSameUrl(address, view.directory.url))) return;
    const message =
      "cluster.join has only this peer's own address, and a peer with cluster.join never bootstraps: list other " +
      'members, or start the first member with cluster.peers instead';
    const error = new CoterieError('ERR_NO_LEADER', { message });
    view.problems.report({ name: parts.name, reason: 'not-admitted' }, error);
  }

  /** The listed peers are asked by address only if their links may not lead to the leader. */
  #seeds({ book, name }: Identity, joinOnly: boolean): readonly Destination[] {
    const { directory, problems } = this.#host.view;
    const listed = Object.entries(directory.listed).map(([each, address]) => ({ name: each, address }));
    if (!joinOnly && this.#joiner?.changed !== true) return refusingPeers(directory, problems);
    const former = book?.members.map((member) => ({ name: member.name, address: member.url })) ?? [];
    const given = (this.#host.parts.join?.() ?? []).map((address) => ({ address }));
    return [...[...former, ...listed].filter((each) => each.name !== name), ...given];
  }
}
