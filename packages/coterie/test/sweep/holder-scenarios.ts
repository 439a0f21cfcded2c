import { createBarriers, createElections, createLocks, createSingletons } from '../../src/index.js';
import { session, type App } from './app.js';
import type { Run, Scenario, Scenarios } from './run.js';

interface Held {
  readonly held: boolean;
  readonly token: number;
}

/** Returns work for under a lock, which checks that at most `limit` hold it. */
export function holders(run: Run, limit = 1) {
  const all: Held[] = [];
  return async (lock: Held) => {
    // A degraded lock excludes only its own process.
    if (lock.token > 0) all.push(lock);
    run.check(all.filter(({ held }) => held).length <= limit, `at most ${limit} hold the lock`);
    await run.sleep(150);
    return true;
  };
}

type Use = (app: App, work: (lock: Held) => Promise<boolean>) => Promise<boolean | undefined>;

function contended(use: Use, limit = 1): Scenario {
  return async (run) => {
    const work = holders(run, limit);
    await Promise.all([run.a, run.b, run.a].map((app) => app.try(() => use(app, work))));
    return async () => {
      for (const app of run.open) await run.eventually('the lock is free', () => app.try(() => use(app, work)));
    };
  };
}

const locks = ({ kv }: App) => createLocks(kv, session);
const barriers = ({ kv }: App) => createBarriers(kv, session);
const election = ({ kv }: App) => createElections(kv, session).election('e');

export const holderScenarios: Scenarios = {
  'createLocks: a mutex': contended((app, work) => locks(app).mutex('m').run(work, { signal: app.signal })),

  'createLocks: a mutex with a local fallback': contended((app, work) =>
    locks(app).mutex('m', { onUnavailable: 'local' }).run(work, { signal: app.signal, timeoutMs: 1_000 }),
  ),

  'createLocks: a semaphore': contended(
    (app, work) => locks(app).semaphore('s', { limit: 2 }).run(work, { signal: app.signal }),
    2,
  ),

  'createLocks: a write lock that is downgraded': contended(async (app, work) => {
    await using writer = await locks(app).rw('rw').write({ signal: app.signal });
    await work(writer);
    await using reader = await writer.downgrade();
    return await work(reader);
  }),

  async 'createLocks: setLimit beside an acquisition'(run) {
    const { a } = run;
    const semaphore = locks(a).semaphore('s', { limit: 1 });
    await a.persist(() => semaphore.setLimit(1));
    const early = a.try(() => semaphore.run(() => undefined));
    await run.sleep(20);
    await a.persist(() => semaphore.setLimit(3));
    await early;
    return async () => {
      if (a.isClosing) return;
      // Without the stored limit, the handle's own copy counts.
      await run.b.kv.delete({ all: true });
      await semaphore.setLimit(4, { expect: 3 });
    };
  },

  async 'createElections: leaders and an observer'(run) {
    const [work, seen] = [holders(run), new Map<App, string | undefined>()];
    let leader: App | undefined;
    const lead = (app: App) =>
      election(app).runWhileLeader(
        async (held) => {
          leader = app;
          await work(held);
          // It keeps the leadership once `b` has had it.
          if (app === run.b || run.time.now < 400) throw new Error('bug in the leader');
          await run.sleep(Infinity, held.signal);
        },
        { signal: app.signal, onError: 'retry' },
      );
    await run.both((app) => {
      void app.persist(() => lead(app));
      app.consume(
        () => election(app).observe({ signal: app.signal }),
        (current) => seen.set(app, current?.id),
      );
    });
    await run.sleep(800);
    return async () => {
      const [first] = run.open;
      await run.eventually(
        'all see the leader',
        () => leader === first && run.open.every((app) => seen.get(app) === first!.name),
      );
      await run.eventually(
        "the leader's exception is logged",
        () => run.b.logged.join().includes('bug in the leader') || first === run.a,
      );
      run.check(
        run.fault === 'ERR_PERMISSION' ||
          run.a.errors.every(({ message }) => message === 'injected' && run.a.isClosing),
        `only a missing permission ends the work: ${run.a.errors[0]?.code}`,
      );
    };
  },

  'createElections: a transfer': contended(async (app, work) => {
    await using lead = await election(app).campaign({ signal: app.signal });
    await lead.proclaim('value');
    await work(lead);
    await lead.transferTo('a').catch(() => undefined);
    return true;
  }),

  ...Object.fromEntries((['a', 'b'] as const).map((name) => [`createSingletons: ${name} serves`, singleton(name)])),

  async 'createBarriers: a barrier'(run) {
    const { a, b } = run;
    let isReleased = false;
    await barriers(b).barrier('gate').hold({ ephemeral: true });
    const passed = a.persist(async () => {
      await barriers(a).barrier('gate').wait({ signal: a.signal });
      run.check(isReleased, 'no process passes a closed barrier');
      await barriers(a).barrier('own').hold({ ephemeral: true });
      await barriers(a).barrier('own').release();
    });
    await run.sleep(200);
    isReleased = true;
    await barriers(b).barrier('gate').release();
    await passed;
    return () => barriers(b).barrier('own').release();
  },

  async 'createBarriers: a latch'(run) {
    const counted = new Set<string>();
    const count = (app: App, party: string) =>
      barriers(app)
        .latch('l')
        .countDown(party, void counted.add(party));
    const waits = run.both((app) =>
      app.persist(async () => {
        await barriers(app).latch('l').init(3);
        await count(app, app.name);
        await barriers(app).latch('l').wait({ signal: app.signal });
        run.check(counted.size === 3, 'a latch opens after all parties');
      }),
    );
    await run.sleep(200);
    return () => Promise.all([count(run.b, 'c'), run.a.isClosing && count(run.b, 'a'), waits]);
  },

  async 'createBarriers: a double barrier'(run) {
    const meet = (app: App) =>
      app.try(async () => {
        const limits = { signal: app.signal, timeoutMs: 1_000 };
        await using round = await barriers(app).doubleBarrier('d', 2).enter(limits);
        await run.sleep(100);
        await round.leave(limits);
        return true;
      });
    await run.both(meet);
    return () =>
      run.eventually(
        'two parties meet',
        async () => !(await Promise.all([run.open[0]!, run.b].map(meet))).includes(undefined),
      );
  },
};

function singleton(server: 'a' | 'b'): Scenario {
  return async (run) => {
    const ran = new Set<number>();
    const echo = async (n: number) => {
      run.check(!ran.has(n), 'a call runs at most once');
      ran.add(n);
      await run.sleep(50);
      return n;
    };
    const serve = (app: App) => app.open(() => createSingletons(app.kv, session).singleton('s', { echo }));
    let calls = 0;
    const call = (app: App) =>
      app.try(async () => {
        const [n, service] = [++calls, createSingletons(app.kv, session).singleton('s')];
        run.check((await service.call('echo', n, { timeoutMs: 1_500 })) === n, 'a call gets its own answer');
        return true;
      });
    await serve(run[server]);
    await run.both(call);
    await run.both(call);
    return async () => {
      const hasEnded = run.a.isClosing || run.a.logged.some((line) => /^service 's' .*ERR_PERMISSION/.test(line));
      if (server === 'a' && hasEnded) await serve(run.b);
      for (const app of run.open) await run.eventually('the service answers', () => call(app));
    };
  };
}
