// Recipe state that one build leaves in a cluster, and what another build sees of it. Uses public calls only, so both
// functions run on every build from 0.2.0 on.

/** @typedef {typeof import('coterie')} Build */
/** @typedef {import('coterie').Kv} Kv */

/** The longest session that 0.2.0 accepts. Log time does not advance while the data directory is closed. */
const ttlMs = 2 ** 31 - 1;

/** Acquires one of everything and keeps it. @param {Build} build @param {Kv} kv */
export async function holdRecipes(build, kv) {
  const locks = build.createLocks(kv, { ttlMs });
  const mutex = await locks.mutex('orders/42').acquire();
  await locks.rw('catalog').read();
  await locks.semaphore('exports', { limit: 1 }).acquire();
  await build.createElections(kv, { ttlMs }).election('billing').campaign({ value: 'the first leader' });
  await build.createRegistry(kv, { ttlMs }).register({ name: 'pay', address: '127.0.0.1', port: 8080 });

  const job = await build.createCron(kv, { ttlMs }).schedule('tick', '* * * * * *', () => undefined, { tz: 'UTC' });
  const run = await job.runs().next();
  await job.close();

  const latch = build.createBarriers(kv, { ttlMs }).latch('warm');
  await latch.init(3);
  await latch.countDown('first');
  await build.createCounters(kv).counter('users').add(41);
  return { token: mutex.token, runId: run.value.id };
}

/** What `holdRecipes` left, as a second process sees it. @param {Build} build @param {Kv} kv */
export async function seeRecipes(build, kv) {
  const locks = build.createLocks(kv);
  const granted = (/** @type {Promise<import('coterie').Lock<Kv> | undefined>} */ acquiring) =>
    acquiring.then(
      async (lock) => lock !== undefined && (await lock.release(), true),
      (error) => (error.code === 'ERR_TIMEOUT' ? false : Promise.reject(error)),
    );

  const leaders = build.createElections(kv).election('billing').observe();
  const leader = (await leaders.next()).value;
  await leaders.return?.();

  const service = build.createRegistry(kv).service('pay');
  await service.ready();
  const ports = service.instances.map(({ port }) => port);
  await service.close();

  const job = await build.createCron(kv).schedule('tick', '* * * * * *', () => undefined, { tz: 'UTC' });
  const [firstRun] = await job.history();
  await job.close();

  return {
    mutex: await granted(locks.mutex('orders/42').tryAcquire()),
    read: await granted(locks.rw('catalog').read()),
    write: await granted(locks.rw('catalog').write({ timeoutMs: 300 })),
    permit: await granted(locks.semaphore('exports', { limit: 1 }).tryAcquire()),
    leader: leader?.value,
    ports,
    runId: firstRun?.id,
    latch: await build.createBarriers(kv).latch('warm').countDown('second'),
    users: await build.createCounters(kv).counter('users').get(),
  };
}
