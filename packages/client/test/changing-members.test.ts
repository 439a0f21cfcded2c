import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { Deadlines, type MemberNews } from '@coterie/session';
import { describe, expect, it } from 'vitest';
import { returnAfterMs } from '../src/cluster-history.js';
import { MemberPool } from '../src/member-pool.js';
import type { MemberLink } from '../src/ports.js';

/** A member by its name, its history (null: none yet; left out: release 0.2.0) and whether it has a leader. */
interface Member {
  readonly name: string;
  readonly uid?: number | null;
  readonly led: boolean;
}

function newsOf({ name, uid, led }: Member): MemberNews {
  const history = uid === undefined ? {} : { history: uid === null ? null : { uid, revision: 1, compactRevision: 0 } };
  return { name, state: 'ready', members: [], featureLevel: 4, ...(led ? { leader: name } : {}), ...history };
}

/** A pool in virtual time, and the member that a new connection to each address reaches. */
class World {
  readonly time = new VirtualTime();
  readonly pool: MemberPool;
  readonly routes: Record<string, Member | undefined>;
  readonly open = new Set<MemberLink>();
  readonly #tell = new Map<MemberLink, (news: readonly MemberNews[]) => void>();

  constructor(routes: Record<string, Member | undefined>) {
    this.routes = routes;
    const { clock, turns } = new ProcessTime(this.time, () => false);
    const nothing = () => undefined;
    const logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };
    const dial = (url: string) => this.#dial(url);
    this.pool = new MemberPool(
      { clock, scheduler: turns, random: () => 0.4, lasting: nothing, logger, dial },
      { urls: Object.keys(routes), requestTimeoutMs: 1_000, idleTimeoutMs: 300_000 },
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
    this.#tell.get(this.pool.current!)!([newsOf(member)]);
  }

  /** The member in use goes down. */
  stop(): void {
    const link = this.pool.current!;
    this.routes[link.url] = undefined;
    link.close();
  }

  #dial(url: string): Promise<MemberLink> {
    const member = this.routes[url];
    if (member === undefined) return Promise.reject(new Error('refused'));
    const news = () => {
      const first = [[newsOf(member)]];
      const next = async () => first.pop() ?? new Promise((resolve) => this.#tell.set(link, resolve));
      return { next, close: () => undefined };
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
    return Promise.resolve(link);
  }
}

const a: Member = { name: 'a', uid: 1, led: true };

describe('behind one load-balancer address', () => {
  it('a client dials until it reaches a member that has a leader, and keeps no other connection', async () => {
    const world = new World({ balancer: a });
    await world.after(100);
    world.routes['balancer'] = { ...a, led: false };
    world.report({ ...a, led: false });
    expect(await world.after(2_000)).toEqual(['a', 0]);
    expect(world.open.size).toBe(1);
    world.routes['balancer'] = { ...a, name: 'b' };
    expect(await world.after(2_000)).toEqual(['b', 0]);
    expect(world.open.size).toBe(1);
  });
});

describe('a member of another history', () => {
  it.each<[string, Member, readonly [string | undefined, number]]>([
    ['is followed if it has a leader', { name: 'b', uid: 2, led: true }, ['b', 1]],
    ['is not used without a leader', { name: 'b', uid: 2, led: false }, [undefined, 0]],
    ['is not used before it has joined', { name: 'b', uid: null, led: false }, [undefined, 0]],
    ['cannot be recognized in release 0.2.0', { name: 'b', led: true }, ['b', 0]],
  ])('%s', async (_, other, expected) => {
    const world = new World({ a, b: other });
    expect(await world.after(100)).toEqual(['a', 0]);
    world.stop();
    expect(await world.after(3_000)).toEqual(expected);
  });

  it('takes over from a member that was left running without a quorum, whose connection closes at once', async () => {
    const world = new World({ a: { ...a, led: false }, b: { name: 'b', uid: 2, led: true } });
    expect(await world.after(700)).toEqual(['b', 1]);
    expect(world.open.size).toBe(1);
  });

  it('that the client has left is used again only after a long outage of the current one', async () => {
    const world = new World({ a, b: { name: 'b', uid: 2, led: true } });
    await world.after(100);
    world.stop();
    expect(await world.after(1_000)).toEqual(['b', 1]);
    world.routes['a'] = a;
    world.stop();
    await world.after(10);
    const call = world.pool.link('a get', {}).catch((error: unknown) => String(error));
    expect(await world.after(returnAfterMs - 1_000)).toEqual([undefined, 1]);
    expect(await call).toContain('a: it belongs to a cluster (uid 1) that was replaced');
    expect(await world.after(5_000)).toEqual(['a', 2]);
  });

  it('is noticed on an open connection', async () => {
    const world = new World({ a });
    await world.after(100);
    world.routes['a'] = { ...a, uid: 2 };
    world.report({ ...a, uid: null, led: false });
    expect(await world.after(1_000)).toEqual(['a', 1]);
  });
});
