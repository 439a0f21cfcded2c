import { CoterieError } from '@coterie/errors';
import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { Deadlines, memberCapabilities, type MemberReport } from '@coterie/session';
import { MemberPool } from '../src/member-pool.js';
import type { ClientPorts, MemberLink } from '../src/ports.js';

/** A simulated member. Every member advertises its name as its address. */
export interface Member {
  readonly name: string;
  /** Null: it has not joined yet. */
  readonly uid: number | null;
  /** Whether it has a leader: itself, unless `leader` names another. */
  readonly led: boolean;
  readonly leader?: string;
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
  /** Default: those of this release. */
  readonly capabilities?: readonly string[] | undefined;
  readonly revision?: number;
  readonly inMemory?: true;
  readonly dialMs?: number;
  /** The connection is lost once its first report has been read. */
  readonly dropsConnection?: true;
}

/** What a dial reaches. A list is a load balancer that takes turns. Undefined is a closed port. */
export type Route = Member | readonly Member[] | 'drops packets' | 'rejects the client' | undefined;

const dialTimeoutMs = 2_000;

function reportOf(member: Member): MemberReport {
  const { name, uid, led, leader = name, voters = [], learners = [], revision = 1 } = member;
  const known = { revision, compactRevision: 0, ...(member.inMemory && { inMemory: true as const }) };
  const history = uid === null ? null : { uid, ...known };
  const members = [...voters, ...learners].map((each) => ({ name: each, url: each, voter: voters.includes(each) }));
  const { capabilities = memberCapabilities } = member;
  return { name, state: 'ready', members, featureLevel: 9, history, capabilities, ...(led ? { leader } : {}) };
}

/** A pool in virtual time. It is given the addresses of the initial routes, and holds a watch. */
export class World {
  readonly time = new VirtualTime();
  readonly pool: MemberPool;
  readonly routes: Record<string, Route>;
  readonly open = new Set<MemberLink>();
  readonly dialled: string[] = [];
  readonly #clock: ClientPorts['clock'];
  readonly #tell = new WeakMap<MemberLink, (news: readonly MemberReport[]) => void>();

  constructor(
    routes: Record<string, Route>,
    { idleTimeoutMs = 300_000, mayFollow = (_: string): boolean => true } = {},
  ) {
    this.routes = routes;
    const { clock, turns } = new ProcessTime(this.time, () => false);
    this.#clock = clock;
    const nothing = () => undefined;
    const logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
    const dial = (url: string) => this.#dial(url);
    const lasting = (error: unknown) => (error instanceof CoterieError ? error : undefined);
    this.pool = new MemberPool(
      { clock, scheduler: turns, random: () => 0.4, lasting, logger, dial, mayFollow },
      { urls: Object.keys(routes), requestTimeoutMs: 1_000, idleTimeoutMs },
      new Deadlines(clock),
    );
    this.pool.enter('watch');
    void this.pool.link('the first connection', {});
  }

  /** @returns the member in use and the number of replacements after this time */
  async after(ms: number): Promise<readonly [string | undefined, number]> {
    const until = this.time.now + ms;
    do await new Promise((resolve) => setImmediate(resolve));
    while (this.time.step(until));
    return [this.pool.current?.member, this.pool.history.epoch];
  }

  /** The member in use reports a change. */
  report(member: Member): void {
    this.#tell.get(this.pool.current!)!([reportOf(member)]);
  }

  /** The member in use goes down. */
  stop(): void {
    const link = this.pool.current!;
    this.routes[link.url] = undefined;
    link.close();
  }

  async #dial(url: string): Promise<MemberLink> {
    const route = this.routes[url];
    const turn = this.dialled.filter((each) => each === url).length;
    this.dialled.push(url);
    if (route === 'rejects the client') throw new CoterieError('ERR_UNAUTHENTICATED', { message: `${url} refuses` });
    if (route === 'drops packets') await this.#sleep(dialTimeoutMs);
    if (typeof route !== 'object') throw new Error(route ?? 'refused');
    const member = 'name' in route ? route : route[turn % route.length]!;
    if (member.dialMs !== undefined) await this.#sleep(member.dialMs);
    const news = () => {
      if (!this.open.has(link)) throw new CoterieError('ERR_CLOSED', { message: 'the engine is closed' });
      const first = [[reportOf(member)]];
      const next = async () => first.pop() ?? new Promise((resolve) => this.#tell.set(link, resolve));
      return { next, close: () => member.dropsConnection && link.close() };
    };
    let end!: () => void;
    const link: MemberLink = {
      ...{ url, member: member.name, engine: { news } as unknown as MemberLink['engine'] },
      closed: new Promise<void>((resolve) => (end = resolve)),
      close: () => {
        this.open.delete(link);
        end();
      },
    };
    this.open.add(link);
    return link;
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#clock.setInterval(() => {
        this.#clock.clearInterval(timer);
        resolve();
      }, ms);
    });
  }
}
