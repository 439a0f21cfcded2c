import { createBarriers, createElections, createLocks, createSingletons, type Lock, type Peer } from 'coterie';
import { fail, session, type App, type Scenarios, type Tours } from './app.js';
import { sleep } from './cluster.js';

const locks = ({ kv }: App) => createLocks(kv, session);
const barriers = ({ kv }: App) => createBarriers(kv, session);
const election = ({ kv }: App) => createElections(kv, session).election('e');
const soon = { timeoutMs: 200 };

/** The counter shows the order in which the callers got the lock. */
const count = (lock: Pick<Lock<Peer>, 'kv'>) => lock.kv.add('n', 1);

const isHeld = ({ held }: Lock<Peer>) => held;

export const holderScenarios: Scenarios = {
  'createLocks: a mutex'(app) {
    const mutex = locks(app).mutex('m');
    app.observe(mutex.observe());
    return { call: () => mutex.run(count), hook: () => mutex.run(isHeld), state: () => app.kv.get('n') };
  },

  'createLocks: a long holder'(app) {
    const mutex = locks(app).mutex('m');
    const hold = (lock: Lock<Peer>) => count(lock).then(() => app.work(lock.signal));
    app.observe(mutex.observe());
    app.background('run', mutex.run(hold));
    return { call: () => mutex.tryAcquire() };
  },

  'createLocks: a local fallback': (app) => ({
    call: (id) =>
      locks(app)
        .mutex(id, { onUnavailable: 'local' })
        .run(({ mode }) => mode, { timeoutMs: 3_000 }),
  }),

  async 'createLocks: a semaphore'(app) {
    const semaphore = locks(app).semaphore('s', { limit: 24 });
    const held = app.own(await semaphore.acquire({ permits: 2 }));
    app.observe(semaphore.observe());
    return {
      call: () => semaphore.run(count),
      hook: () => semaphore.run(isHeld),
      change: () => held.release(),
      state: () => [held.held, held.signal],
    };
  },

  'createLocks: readers and writers': (app) => ({
    hook: async () => (await locks(app).rw('rw').read()).release(),
    async call(_, at) {
      const rw = locks(app).rw('rw');
      const lock = await (at % 25 === 0 ? rw.write() : rw.read());
      return [at % 25 === 0 ? await count(lock) : (await lock.kv.get('n'))?.value, await lock.release()];
    },
  }),

  createElections(app) {
    const stop = new AbortController();
    const leading = election(app).runWhileLeader(({ signal }) => app.work(signal), {
      value: app.name,
      signal: stop.signal,
    });
    app.background('runWhileLeader', leading);
    app.own({ close: () => Promise.all([leading, (async () => stop.abort())()]) });
    app.observe(election(app).observe());
    return { call: async (id) => (await createElections(app.kv, session).election(id).campaign()).resign() };
  },

  createSingletons(app) {
    const echo = (id: string) => `${id} from ${app.name}`;
    const service = app.own(createSingletons(app.kv, session).singleton('s', { echo }));
    app.observe(service.observe());
    return { call: (id) => service.call('echo', id) };
  },

  async 'createBarriers: a barrier and a latch'(app) {
    const [gate, latch] = [barriers(app).barrier('gate'), barriers(app).latch('l')];
    await latch.init(102);
    if (app.name === 'b') await gate.hold({ ephemeral: true });
    app.background('latch', latch.wait());
    app.background(
      'barrier',
      sleep(300).then(() => gate.wait()),
    );
    return { call: (id) => latch.countDown(id), change: () => gate.release() };
  },

  'createBarriers: a double barrier'(app) {
    const meet = async (name: string, parties: number) =>
      (await barriers(app).doubleBarrier(name, parties).enter()).leave();
    return { call: (id, at) => (at === 0 ? Promise.all([meet(id, 2), meet(id, 2)]) : meet(`d${at % 11}`, 9)) };
  },
};

export const holderTours: Tours = {
  async 'createLocks: mutexes'(a, b) {
    const [own, other] = [locks(a).mutex('m'), locks(b).mutex('m')];
    const reentrant = locks(a).mutex('r', { reentrant: true });
    b.consume('states', other.observe());
    let lock = await own.acquire();
    await a.steps(
      () => [lock.held, lock.mode, Math.round(lock.remainingMs() / 1_000)],
      () => other.tryAcquire(),
      () => other.acquire(soon),
      () => other.acquire({ signal: AbortSignal.timeout(100) }),
      () => locks(b).all(['free', 'm'], soon),
      () => a.kv.txn({ compare: [lock.cmp()] }),
      () => lock.release(),
      () => lock.release(),
      () => [lock.held, lock.signal, lock.remainingMs()],
      () => lock.assertHeld(),
      () => count(lock),
      () => other.run(({ token }) => token > lock.token),
      () => own.run(fail),
      () => own.run(() => own.run(count, soon)),
      () => reentrant.run((outer) => reentrant.run(count).then(() => outer.held)),
      async () => (lock = await locks(a).all(['m', 'free'])),
      () => other.tryAcquire(),
      () => lock.release(),
      async () => (lock = await own.acquire()),
      () => locks(b).release({ name: 'm', token: lock.token + 1 }),
      () => locks(b).release({ name: 'm', token: lock.token }),
      () => count(lock),
      () => sleep(1_500).then(() => lock.signal),
      () => locks(a).mutex(''),
      () =>
        createLocks(a.kv)
          .mutex('default')
          .run((held) => Math.round(held.remainingMs() / 1_000)),
    );
  },

  async 'createLocks: a busy lock with a local fallback'(a, b) {
    const mutex = (app: App) => locks(app).mutex('m', { onUnavailable: 'local' });
    const modeIn = (app: App, opts = {}) => mutex(app).run(({ mode }) => mode, opts);
    const lock = await mutex(a).acquire();
    await a.steps(
      () => Promise.all([a, b].map((app) => mutex(app).tryAcquire())),
      () => modeIn(a, soon),
      () => modeIn(b, soon),
      () => modeIn(b, { signal: AbortSignal.timeout(100) }),
      () => Promise.all([modeIn(b), sleep(2 * session.ttlMs).then(() => lock.release())]),
    );
  },

  async 'createLocks: shared locks'(a, b) {
    const [own, other] = [locks(a).semaphore('s', { limit: 3 }), locks(b).semaphore('s', { limit: 3 })];
    b.consume('states', other.observe());
    const [held, writer] = [await own.acquire({ permits: 2 }), await locks(a).rw('rw').write()];
    await a.steps(
      () => other.tryAcquire({ permits: 2 }),
      () => other.acquire({ permits: 4 }),
      () => Promise.allSettled([other.acquire({ permits: 2, ...soon }), sleep(50).then(() => own.tryAcquire())]),
      () => own.setLimit(5, { expect: 4 }),
      () => Promise.all([other.acquire({ permits: 2 }), sleep(50).then(() => own.setLimit(4))]),
      () => own.setLimit(1),
      () => held.release(),
      () => locks(b).semaphore('s', { limit: 9 }).tryAcquire(),
      () => locks(b).rw('rw').read(soon),
      () => Promise.all([locks(b).rw('rw').read(), writer.downgrade()]),
      () => writer.held,
      () => locks(b).rw('rw').write(soon),
    );
  },

  async createElections(a, b) {
    b.consume('leaders', election(b).observe());
    const lead = await election(a).campaign({ value: 1 });
    const next = election(b).campaign({ value: 3 });
    let terms = 0;
    await a.steps(
      () => lead.proclaim(2),
      () => election(b).campaign(soon),
      () => lead.transferTo('nobody'),
      () => lead.transferTo('b'),
      () => [lead.held, lead.signal],
      () => lead.proclaim(4),
      () => lead.resign(),
      async () => (await next).resign(),
      () => election(a).runWhileLeader(count),
      () => election(a).runWhileLeader(fail),
      () => election(a).runWhileLeader(() => (++terms < 3 ? fail() : terms), { onError: 'retry' }),
      () => election(a).runWhileLeader(() => sleep(3_000), { signal: AbortSignal.timeout(100), drainMs: 200 }),
    );
  },

  async 'createElections: a leader throws during closing'(app) {
    const leading = election(app).runWhileLeader(() => sleep(200).then(fail));
    await sleep(50);
    app.kv.onClose(() => sleep(300));
    app.background('runWhileLeader', leading);
    await app.steps(() => sleep(100).then(() => app.kv.close()));
  },

  async createSingletons(a, b) {
    const caller = createSingletons(b.kv, session).singleton('s');
    await a.steps(() => caller.call('echo', 1, soon));
    const service = createSingletons(a.kv, session).singleton('s', (lead) => ({
      echo: (value: unknown, { by }: { by: string }) => [value, by],
      count: () => count(lead),
      wait: (ms: number) => sleep(ms),
      fail,
    }));
    await a.steps(
      () => caller.call('echo', { list: [1, null] }),
      () => caller.call('echo'),
      () => caller.call('count'),
      () => caller.call('fail'),
      () => service.call('fail'),
      () => caller.call('toString'),
      () => caller.call('wait', 400, soon),
      () => Promise.all(Array.from({ length: 50 }, () => caller.call('wait', 50))),
      () => Promise.allSettled([caller.call('wait', 300), sleep(100).then(() => service.close())]),
      () => service.call('count', undefined, soon),
    );
  },

  async createBarriers(a, b) {
    const [gate, latch] = [barriers(a).barrier('g'), barriers(a).latch('l')];
    const enter = (app: App) => barriers(app).doubleBarrier('d', 2).enter(soon);
    await a.steps(
      () => gate.wait(),
      async () => [await gate.hold(), await gate.hold()],
      () => gate.wait(soon),
      () => Promise.all([barriers(b).barrier('g').wait(), sleep(50).then(() => gate.release())]),
      () => gate.release(),
      () => latch.countDown('early'),
      () => latch.init(2),
      () => latch.init(3),
      async () => [await latch.countDown('x'), await latch.countDown('x')],
      () => latch.wait(soon),
      () => Promise.all([barriers(b).latch('l').wait(), latch.countDown('y')]),
      () => latch.countDown('z'),
      async () => [await latch.delete(), await latch.delete()],
      () => enter(a),
      () => Promise.all([enter(a), enter(b)]).then(([round]) => round.leave(soon)),
    );
  },
};
