import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { Deadlines, memberCapabilities, type MemberReport } from '@coterie/session';
import { describe, expect, it } from 'vitest';
import { MemberPool } from '../src/member-pool.js';
import type { MemberLink } from '../src/ports.js';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Members that hang: what is sent to them gets no answer until they go on, and their connections stay open. */
class Members {
  readonly time = new VirtualTime();
  readonly client = new ProcessTime(this.time, () => false);
  readonly hanging = new Set<string>();
  /** Bytes of a long answer that keep coming, however long it takes. */
  readonly sending = new Set<string>();
  readonly refusing = new Set<string>();
  readonly closed: string[] = [];
  readonly dials: string[] = [];
  answerMs = 1;
  /** The bytes that have arrived otherwise, and how often the pool has looked at them. */
  readonly traffic = { bytes: 0, checks: 0 };
  /** Left out: each says that it leads. */
  leader: string | undefined;
  /** Each answers a pending read of a member's reports, with one that names no leader. */
  readonly leaderLosses: (() => void)[] = [];
  readonly pool: MemberPool;
  readonly #known: MemberReport['members'];

  constructor(names: readonly string[], home?: string) {
    this.#known = names.map((name) => ({ name, url: name, voter: true }));
    const nobody = () => undefined;
    const ports = {
      ...{ clock: this.client.clock, scheduler: this.client.turns, random: () => 0, lasting: nobody, home },
      logger: { debug: nobody, info: nobody, warn: nobody, error: nobody },
      dial: (url: string) => (this.refusing.has(url) ? Promise.reject(new Error('refused')) : this.#dial(url)),
    };
    const options = { urls: names, requestTimeoutMs: 10_000, idleTimeoutMs: 300_000 };
    this.pool = new MemberPool(ports, options, new Deadlines(this.client.clock));
  }

  async pass(ms: number): Promise<void> {
    const until = this.time.now + ms;
    do await turn();
    while (this.time.step(until));
  }

  async connected(): Promise<void> {
    void this.pool.link('the first connection', {});
    await this.pass(100);
  }

  #answer<T>(name: string, value: T): Promise<T> {
    return new Promise((resolve) => {
      const arrive = (): void => {
        if (this.hanging.has(name)) this.time.schedule(10, arrive);
        else this.client.run(() => resolve(value));
      };
      this.time.schedule(this.answerMs, arrive);
    });
  }

  #dial(url: string): Promise<MemberLink> {
    this.dials.push(url);
    const leaderless: MemberReport = {
      name: url,
      state: 'ready',
      members: this.#known,
      featureLevel: 0,
      history: null,
      capabilities: memberCapabilities,
    };
    const news = { ...leaderless, leader: this.leader ?? url };
    let asked = false;
    const next = (): Promise<readonly MemberReport[]> => {
      if (asked) return new Promise((resolve) => this.leaderLosses.push(() => resolve([leaderless])));
      asked = true;
      return this.#answer(url, [news]);
    };
    const engine = {
      news: () => ({ next, close: () => undefined }),
      status: () => this.#answer(url, {}),
    } as unknown as MemberLink['engine'];
    const { time, sending, closed, traffic } = this;
    return this.#answer(url, {
      ...{ url, member: url, engine, closed: new Promise<void>(() => undefined) },
      get bytesRead() {
        traffic.checks++;
        return sending.has(url) ? time.now : traffic.bytes;
      },
      close: () => void closed.push(url),
    });
  }
}

describe('a member that hangs while its connection stays open', () => {
  it('is replaced by a responsive member, and can be used again later', async () => {
    const members = new Members(['a', 'b']);
    await members.connected();
    members.pool.enter('call');
    members.hanging.add('a');
    await members.pass(1_000);
    expect([members.pool.current?.member, members.closed]).toEqual(['b', ['a']]);
    members.hanging.clear();
    members.hanging.add('b');
    await members.pass(5_000);
    expect(members.pool.current?.member).toBe('a');
    members.pool.close();
  });

  it('is kept while no call is pending', async () => {
    const members = new Members(['a', 'b']);
    await members.connected();
    members.pool.enter('watch');
    members.hanging.add('a');
    await members.pass(5_000);
    expect(members.dials).toEqual(['a']);
    members.pool.close();
  });

  it('is kept while all other members hang too, and those are probed only occasionally', async () => {
    const members = new Members(['a', 'b', 'c']);
    await members.connected();
    members.pool.enter('call');
    for (const name of ['a', 'b', 'c']) members.hanging.add(name);
    await members.pass(10_000);
    expect([members.pool.current?.member, members.closed]).toEqual(['a', []]);
    expect(members.dials.length).toBeLessThan(25);
    members.pool.close();
  });
});

describe('the idle connection to the host of a shared peer', () => {
  it('is checked four times a second', async () => {
    const members = new Members(['a', 'b'], 'a');
    members.sending.add('a');
    await members.connected();
    members.traffic.checks = 0;
    await members.pass(10_000);
    expect(members.traffic.checks).toBeLessThanOrEqual(40);
    expect(members.dials).toEqual(['a']);
    members.pool.close();
  });

  const limits = [
    { fault: 'silence during a call', keptMs: 150, leftMs: 260 },
    { fault: 'silence', keptMs: 2_200, leftMs: 2_560 },
    { fault: 'a lost leader', keptMs: 490, leftMs: 560 },
  ];
  it.each(limits)('is replaced by another member within $leftMs ms of $fault', async ({ fault, keptMs, leftMs }) => {
    for (let hangsMs = 1_000; hangsMs < 1_250; hangsMs += 20) {
      const members = new Members(['a', 'b'], 'a');
      await members.connected();
      const used: unknown[] = [];
      members.time.schedule(hangsMs, () => {
        members.traffic.bytes++;
        if (fault === 'a lost leader') for (const report of members.leaderLosses) report();
        else members.hanging.add('a');
        if (fault === 'silence during a call') members.pool.enter('call');
        for (const ms of [keptMs, leftMs]) members.time.schedule(ms, () => used.push(members.pool.current?.member));
      });
      await members.pass(4_000);
      expect(used).toEqual(['a', 'b']);
      members.pool.close();
    }
  });
});

describe('a member that is busy with a call', () => {
  it('keeps its connection until it responds, even if the client switches to the leader', async () => {
    const members = new Members(['a', 'b']);
    members.leader = 'b';
    await members.connected();
    members.pool.enter('call');
    const answered = members.pool.awaiting(members.pool.current!);
    await members.pass(8_000);
    expect([members.pool.current?.member, members.closed]).toEqual(['b', []]);
    answered();
    expect(members.closed).toEqual(['a']);
    members.pool.close();
  });

  it('causes at most one failover, even if the call blocks the next member too', async () => {
    const members = new Members(['a', 'b', 'c']);
    await members.connected();
    members.pool.enter('call');
    let taken = 0;
    const ask = (): void => {
      const { member } = members.pool.current!;
      taken++;
      members.time.schedule(20, () => members.hanging.add(member));
      members.time.schedule(920, () => members.hanging.delete(member));
    };
    members.pool.listen((link) => link !== undefined && ask());
    ask();
    for (let calls = 0; calls < 20; calls++) {
      await members.pass(2_500);
      expect(taken).toBeLessThanOrEqual(2);
      taken = 0;
      ask();
    }
    members.pool.close();
  });
});

describe('a healthy member', () => {
  it('is kept during a slow call', async () => {
    const members = new Members(['a', 'b']);
    await members.connected();
    members.pool.enter('call');
    await members.pass(10_000);
    expect(members.dials).toEqual(['a']);
    members.pool.close();
  });

  it('is kept on a high-latency connection', async () => {
    const members = new Members(['a', 'b']);
    members.answerMs = 400;
    void members.pool.link('the first connection', {});
    members.pool.enter('call');
    await members.pass(10_000);
    expect(members.pool.current?.member).toBe(members.dials[0]);
    expect(members.closed).not.toContain(members.dials[0]);
    members.pool.close();
  });

  it('is kept while a large response is still arriving', async () => {
    const members = new Members(['a', 'b']);
    await members.connected();
    members.pool.enter('call');
    members.hanging.add('a');
    members.sending.add('a');
    await members.pass(10_000);
    expect(members.dials).toEqual(['a']);
    members.pool.close();
  });

  it.each(['leap', 'stand'] as const)('is kept after the client process was paused (clock: %s)', async (clock) => {
    const members = new Members(['a', 'b']);
    await members.connected();
    members.pool.enter('call');
    for (let i = 0; i < 20; i++) {
      members.client.pause(clock);
      await members.pass(700);
      members.client.resume();
      await members.pass(70);
    }
    expect(members.dials).toEqual(['a']);
    members.pool.close();
  });

  it('is replaced by the leader after a delay, so that a short-lived process dials only once', async () => {
    const members = new Members(['a', 'b']);
    members.leader = 'b';
    await members.connected();
    expect(members.dials).toEqual(['a']);
    await members.pass(1_000);
    expect([members.pool.current?.member, members.dials]).toEqual(['b', ['a', 'b']]);
    members.pool.close();
  });

  it('is replaced by the leader once that becomes reachable', async () => {
    const members = new Members(['a', 'b']);
    members.leader = 'b';
    members.refusing.add('b');
    await members.connected();
    await members.pass(1_500);
    members.refusing.clear();
    await members.pass(4_000);
    expect(members.pool.current?.member).toBe('b');
    members.pool.close();
  });
});
