import { CoterieError } from '@coterie/errors';
import type { Identity } from '../data-dir/identity.js';
import { senderOf, type ControlMessage, type ControlMessageOf, type Sender } from '../network/control-message.js';
import type { Destination } from '../network/member-transport.js';
import type { ProblemReport } from '../network/peer-problems.js';
import type { Requests } from '../network/requests.js';
import { RetryPace } from '../network/retry-pace.js';
import { joinedIdentity, joinFields, onRefused, type JoinerHost } from './joiner.js';

/** The dependencies of a {@link UrlJoiner}. */
export interface UrlJoinerHost extends JoinerHost {
  readonly requests: Requests;
  /** The addresses to ask now. */
  seeds(): readonly Destination[];
  /** Runs `work` unless the peer has left the joining stage. */
  during(work: () => void): void;
}

type Answer = ControlMessageOf<'iam'> & { readonly from: Destination };

/** The most addresses that one round asks. The next round continues with the others. */
const asksPerRound = 3;
/** A round that has an answer waits this long for slow addresses, which may belong to a second cluster. */
const roundMsMax = 1000;

const noCluster = 'it is not a member of a cluster yet, and a peer with cluster.join never bootstraps one';

/**
 * Joins a cluster of which only addresses are known. It asks them for the leader, and then asks the leader to be
 * admitted until it is. It never bootstraps, and is bound to no cluster uid before it is admitted.
 */
export class UrlJoiner {
  readonly #host: UrlJoinerHost;
  readonly #identity: Identity;
  readonly #pace: RetryPace;
  /** Addresses from the members' answers. They outlast the seeds, which may be replaced during the join. */
  #learned: readonly Destination[] = [];
  #round: { readonly begunMs: number; readonly answers: Answer[]; readonly last: boolean } | undefined;
  #leader: Destination | undefined;
  /** The name of the leader that was last asked for admission. */
  #lastAsked: string | undefined;
  #next = 0;

  constructor(host: UrlJoinerHost, identity: Identity) {
    this.#host = host;
    this.#identity = identity;
    this.#pace = new RetryPace(identity.incarnation);
  }

  get knowsLeader(): boolean {
    return this.#leader !== undefined;
  }

  /** Called until this peer is a member. */
  tick(): void {
    const { requests } = this.#host;
    const nowMs = this.#host.now();
    const round = this.#round;
    if (round !== undefined) {
      if (requests.pending === 0 || (round.answers.length > 0 && nowMs - round.begunMs >= roundMsMax)) this.#endRound();
    } else if (this.#pace.isDue(nowMs)) {
      if (this.#leader === undefined) this.#beginRound();
      else this.#requestJoin(this.#leader);
    }
  }

  #beginRound(): void {
    const host = this.#host;
    const all = new Map([...this.#learned, ...host.seeds()].map((to) => [to.address, to]));
    const targets = [...all.values()].filter(({ address }) => address !== host.directory.url);
    if (targets.length === 0) return;
    const last = (this.#next % targets.length) + asksPerRound >= targets.length;
    const round = (this.#round = { begunMs: host.now(), answers: [] as Answer[], last });
    for (let count = 0; count < Math.min(asksPerRound, targets.length); count++) {
      const from = targets[this.#next++ % targets.length]!;
      this.#send({ ...from, anyName: true }, { ...this.#me(), type: 'who' }, (answer) => {
        if (answer?.type === 'iam' && answer.state === 'member') round.answers.push({ ...answer, from });
        else if (answer !== undefined && answer.incarnation !== '' && host.joinOnly === true)
          this.#report(from, 'not-admitted', noCluster);
        if (this.#round === round && host.requests.pending === 0) this.#endRound();
      });
    }
  }

  #endRound(): void {
    const { answers, begunMs, last } = this.#round!;
    this.#round = undefined;
    const led = answers.filter(({ leader }) => leader !== undefined);
    const best = led.find(({ name, leader }) => name === leader) ?? led[0] ?? answers[0];
    const other = led.find(({ uid }) => uid !== best?.uid);
    // Addresses that have not been asked yet are asked without a wait.
    if (other !== undefined || (led.length === 0 && last)) this.#pace.failed(begunMs, this.#host.now());
    if (best === undefined) return;
    if (other !== undefined) {
      const message = `it belongs to another cluster '${this.#identity.clusterId}' than '${best.name}' does: stop the one that was bootstrapped by mistake, or remove it from cluster.join`;
      this.#report(other.from, 'other-founding', message);
      return;
    }
    const started = best.book?.members.filter(
      ({ name, incarnation }) => incarnation !== '' && name !== this.#identity.name,
    );
    this.#learned = started?.map(({ name, url }) => ({ name, address: url })) ?? this.#learned;
    if (best.leader === undefined) this.#report(best.from, 'unreachable', 'it is a member, but knows no leader');
    else
      this.#requestJoin(
        best.leader === best.name
          ? { ...best.from, name: best.name }
          : { name: best.leader, address: best.leaderUrl ?? '' },
      );
  }

  #requestJoin(leader: Destination): void {
    const host = this.#host;
    const begunMs = host.now();
    // The wait for a leader says nothing about how long its admission takes.
    if (leader.name !== this.#lastAsked) this.#pace.reset();
    this.#lastAsked = leader.name;
    this.#leader = leader;
    this.#send(leader, { ...this.#me(), type: 'join', ...joinFields(host) }, (answer) => {
      const mine = answer !== undefined && 'to' in answer && answer.to === this.#identity.incarnation;
      const leads = answer?.type === 'iam' && answer.leader === answer.name;
      if (!leads) this.#leader = undefined;
      this.#pace.failed(begunMs, host.now());
      if (mine && answer.type === 'refused') onRefused(host, this.#identity, answer);
      const joined =
        mine && answer.type === 'joined' ? joinedIdentity(this.#identity, answer, host.directory.url) : undefined;
      if (joined !== undefined) host.joined(joined);
    });
  }

  /** @param done receives undefined if there was no answer */
  #send(to: Destination, message: ControlMessage, done: (answer: ControlMessage | undefined) => void): void {
    this.#host.requests.send(to, message, (answer) =>
      this.#host.during(() => {
        if (answer instanceof Error) this.#report(to, 'unreachable', `${answer.message}: check cluster.join`);
        done(answer instanceof Error ? undefined : answer);
      }),
    );
  }

  #me(): Sender {
    return { ...senderOf(this.#identity, this.#host.directory.names), supports: this.#host.supportedLevel };
  }

  /** A listed peer's link reports its own faults. */
  #report({ address, name = address }: Destination, reason: ProblemReport['reason'], message: string): void {
    if (reason === 'unreachable' && this.#host.directory.others.some((link) => link.address === address)) return;
    this.#host.report(new CoterieError('ERR_NO_LEADER', { message }), { name, url: address, reason });
  }
}
