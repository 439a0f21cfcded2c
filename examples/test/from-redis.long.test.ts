import { FlowProducer, Worker } from 'bullmq';
import { createQueue, type SharedPeer } from 'coterie';
import { CoterieStore } from 'coterie/express-session';
import { describe, expect, it } from 'vitest';
import { isInstalled, until } from '@coterie/test-support/programs';
import { lacks } from '@coterie/test-support/requirements';
import { drain, idOf, redisServer, Scene, serve, type Moved } from './from-redis/scene.js';

const skip = lacks({ 'redis-server': isInstalled(redisServer) }, 'signals');
const minuteMs = 60_000;
const hourMs = 60 * minuteMs;

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i);

/** The remaining TTLs of the keys with a prefix, in whole minutes and in key order. */
async function minutesLeft(kv: SharedPeer, prefix: string): Promise<number[]> {
  const { entries } = await kv.range({ prefix });
  return Promise.all(entries.map(async ({ key }) => Math.round((await kv.ttl(key))! / minuteMs)));
}

describe.skipIf(skip)('moving sessions from Redis', { timeout: 120_000 }, () => {
  it('keeps users logged in for their remaining time', async () => {
    const scene = await Scene.start();
    const before = await serve(await scene.sessionStore({ ttl: 7_200 }));
    const withoutTtl = await serve(await scene.sessionStore({ disableTTL: true }));
    const cookies = {
      ada: await before.logIn('ada', hourMs),
      bob: await before.logIn('bob'),
      eve: await withoutTtl.logIn('eve', 3 * hourMs),
    };
    await scene.redis.pexpire(`sess:${idOf(cookies.ada)}`, 20 * minuteMs);
    await scene.redis.set('sess:damaged', '{');
    await scene.redis.set('other', '{}');

    expect(await scene.migrate()).toBe('sess:damaged is not copied: it is not JSON\ncopied 3 sessions\n');
    expect(await scene.redis.info('commandstats')).not.toContain('cmdstat_keys');
    const kv = await scene.openPeer();
    const left = await Promise.all(Object.values(cookies).map((each) => minutesLeft(kv, `sessions/${idOf(each)}`)));
    expect(left.flat()).toEqual([20, 120, 180]);
    expect(JSON.parse((await kv.get(`sessions/${idOf(cookies.bob)}`))!.value).cookie.expires).toBeNull();
    const after = await serve(new CoterieStore(kv));
    for (const [user, cookie] of Object.entries(cookies)) expect(await after.visit(cookie)).toBe(user);
    // A request extends the session by the cookie's original lifetime, and its grace of 36 s.
    const leftMs = await kv.ttl(`sessions/${idOf(cookies.ada)}`);
    expect(leftMs).toBeGreaterThan(hourMs);
    expect(leftMs).toBeLessThanOrEqual(hourMs + 36_100);
  });

  it('keeps a session that only touches have kept alive', async () => {
    const scene = await Scene.start();
    const before = await serve(await scene.sessionStore());
    const cookie = await before.logIn('ada', hourMs);
    const key = `sess:${idOf(cookie)}`;
    const saved = JSON.parse((await scene.redis.get(key))!);
    const stale = JSON.stringify({ ...saved, cookie: { ...saved.cookie, expires: new Date(Date.now() - hourMs) } });
    await scene.redis.set(key, stale, 'PX', minuteMs);
    expect(await before.visit(cookie)).toBe('ada');
    expect(await scene.redis.get(key)).toBe(stale);

    await scene.migrate();
    const kv = await scene.openPeer();
    expect(await minutesLeft(kv, 'sessions/')).toEqual([60]);
    expect(await (await serve(new CoterieStore(kv))).visit(cookie)).toBe('ada');
  });

  it('does not undo a change or a logout when it runs again', async () => {
    const scene = await Scene.start();
    const before = await serve(await scene.sessionStore());
    const changed = await before.logIn('ada', hourMs);
    const ended = await before.logIn('bob', hourMs);
    await scene.migrate();
    const after = await serve(new CoterieStore(await scene.openPeer()));
    await after.visit(changed, '/rename');
    await after.visit(ended, '/logout');
    const late = await before.logIn('eve', hourMs);

    expect(await scene.migrate()).toBe('copied 1 sessions\n');
    const users = await Promise.all([changed, ended, late].map((cookie) => after.visit(cookie)));
    expect(users).toEqual(['renamed', 'anonymous', 'eve']);
  });

  it('copies the rest after a kill', async () => {
    const scene = await Scene.start();
    const text = JSON.stringify({ cookie: { originalMaxAge: null }, user: 'ada' });
    await Promise.all(numbers(10_000).map((i) => scene.redis.set(`sess:id${i}`, text, 'PX', hourMs)));
    const kv = await scene.openPeer();
    const count = async (): Promise<number> => (await kv.range({ prefix: 'sessions/' }, { countOnly: true })).count;
    const program = scene.startMigration();
    await until('a session is copied', count);
    await program.stop();
    expect(await count()).toBeLessThan(10_000);
    const [first] = (await kv.range({ prefix: 'sessions/' }, { limit: 1 })).entries;
    await kv.delete(first!.key);

    await scene.migrate();
    expect(await count()).toBe(9_999);
    expect(await kv.get(first!.key)).toBeUndefined();
  });
});

describe.skipIf(skip)('moving jobs from BullMQ', { timeout: 120_000 }, () => {
  it('keeps their order, priorities, ids, names and data', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    await emails.add('late', 0, { priority: 9 });
    await emails.add('reprioritized', 1, { priority: 20 }).then((job) => job.changePriority({ priority: 2 }));
    await emails.add('as urgent', 2, { priority: 2 });
    await emails.add('plain', { to: 'ada' }, { jobId: 'welcome-ada' });
    await emails.add('last in', 4, { lifo: true });
    await scene.bullQueue('reports').add('report', null);

    expect(await scene.migrate('emails', 'reports')).toMatch(/^emails: moved 5 jobs.*\nreports: moved 1 jobs/);
    const kv = await scene.openPeer();
    await createQueue<Moved>(kv, { name: 'emails' }).add({ name: 'new', data: 5 }, { id: 'new', priority: 5 });
    expect(await drain(kv, 'emails')).toEqual([
      { id: 'bullmq-5', name: 'last in', data: 4 },
      { id: 'welcome-ada', name: 'plain', data: { to: 'ada' } },
      { id: 'bullmq-2', name: 'reprioritized', data: 1 },
      { id: 'bullmq-3', name: 'as urgent', data: 2 },
      { id: 'new', name: 'new', data: 5 },
      { id: 'bullmq-1', name: 'late', data: 0 },
    ]);
    expect(await drain(kv, 'reports')).toEqual([{ id: 'bullmq-1', name: 'report', data: null }]);
    expect(await emails.count()).toBe(0);
  });

  it('keeps deduplicating by the same ids, and a job number blocks none of them', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    await emails.add('plain', 0);
    await emails.add('digest', 0, { deduplication: { id: '70' } });
    await emails.add('earlier', 0, { deduplication: { id: 'throttled', ttl: hourMs } });
    await emails.removeDeduplicationKey('throttled');
    await emails.add('later', 0, { deduplication: { id: 'throttled', ttl: hourMs } });

    await scene.migrate('emails');
    const kv = await scene.openPeer();
    const queue = createQueue<Moved>(kv, { name: 'emails' });
    for (const id of ['1', '2', '70', 'throttled']) await queue.add({ name: 'new', data: 0 }, { id });
    const jobs = (await drain(kv, 'emails')).map(({ id, name }) => `${id} ${name}`);
    expect(jobs).toEqual(['bullmq-1 plain', '70 digest', 'bullmq-3 earlier', 'throttled later', '1 new', '2 new']);
  });

  it('keeps the jobId of a job that also has a deduplication id', async () => {
    const scene = await Scene.start();
    await scene.bullQueue('emails').add('both', 0, { jobId: 'order-7', deduplication: { id: 'user-3' } });
    await scene.migrate('emails');
    expect(await drain(await scene.openPeer(), 'emails')).toMatchObject([{ id: 'order-7' }]);
  });

  it('moves a job whose deduplication id is too long, or is the jobId of another job', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    await emails.add('named first', 0, { jobId: 'before' });
    for (const id of ['before', 'after', 'x'.repeat(257), 'wait'])
      await emails.add('digest', 0, { deduplication: { id } });
    await emails.add('named last', 0, { jobId: 'after' });

    expect((await scene.migrate('emails')).match(/loses its deduplication id/g)).toHaveLength(3);
    const ids = (await drain(await scene.openPeer(), 'emails')).map(({ id }) => id);
    expect(ids).toEqual(['before', 'bullmq-2', 'bullmq-3', 'bullmq-4', 'wait', 'after']);
  });

  it('moves the jobs behind listed ids whose data is gone', async () => {
    const scene = await Scene.start();
    await scene.bullQueue('emails').addBulk(numbers(1_202).map((data) => ({ name: 'email', data })));
    await scene.redis.del(numbers(1_200).map((n) => `bull:emails:${n + 2}`));
    await scene.migrate('emails');
    expect(await drain(await scene.openPeer(), 'emails')).toMatchObject([{ data: 0 }, { data: 1_201 }]);
  });

  it('keeps the remaining delay, also after it was changed', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    const timestamp = Date.now() - hourMs;
    await emails.add('overdue', 0, { timestamp, delay: minuteMs });
    await emails.add('half over', 1, { timestamp, delay: 2 * hourMs });
    await emails.add('changed', 2, { timestamp, delay: 2 * hourMs }).then((job) => job.changeDelay(3 * hourMs));

    await scene.migrate('emails');
    const kv = await scene.openPeer();
    expect(await minutesLeft(kv, '~recipes/queue/emails/delayed/')).toEqual([60, 180]);
    expect(await drain(kv, 'emails')).toMatchObject([{ name: 'overdue' }]);
  });

  it('keeps the remaining attempts, and continues the backoff', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    const retried = await emails.add('retried', 0, { attempts: 3, backoff: { type: 'exponential', delay: hourMs } });
    await scene.withNextJob('emails', (job, token) => job.moveToFailed(new Error('down'), token));
    await retried.promote();
    await emails.add('fixed', 1, { attempts: 2, backoff: 10 * minuteMs });
    await emails.add('at once', 2, { attempts: 4 });
    const counted = await emails.add('counted', 3, { attempts: 3, lifo: true });
    await scene.withNextJob('emails', (job, token) => job.moveToFailed(new Error('down'), token));
    await emails.add('single', 4);
    expect((await emails.getJob(counted.id!))!.attemptsMade).toBe(1);

    await scene.migrate('emails');
    const kv = await scene.openPeer();
    const queue = createQueue<Moved>(kv, { name: 'emails' });
    const runs: Record<string, number> = {};
    const worker = queue.process(({ data: { name } }) => {
      runs[name] = (runs[name] ?? 0) + 1;
      throw new Error('still down');
    });
    await until('the jobs have failed or wait', async () => {
      const { failed, delayed } = await queue.counts();
      return failed === 3 && delayed === 2;
    });
    await worker.close();
    expect(runs).toEqual({ retried: 1, fixed: 1, 'at once': 4, counted: 2, single: 1 });
    expect(await minutesLeft(kv, '~recipes/queue/emails/delayed/')).toEqual([120, 10]);
  });

  it.each(['BullMQ 6', 'BullMQ 5'])('keeps a queue paused that %s has paused, until it is resumed', async (version) => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    await emails.addBulk(numbers(150).map((data) => ({ name: 'email', data })));
    await emails.pause();
    // That version keeps the waiting jobs of a paused queue in another list.
    if (version === 'BullMQ 5') await scene.redis.rename('bull:emails:wait', 'bull:emails:paused');

    await scene.migrate('emails');
    const kv = await scene.openPeer();
    const queue = createQueue(kv, { name: 'emails' });
    expect(await queue.isPaused()).toBe(true);
    await queue.resume();
    await scene.migrate('emails');
    expect(await queue.isPaused()).toBe(false);
    expect((await drain(kv, 'emails')).map(({ data }) => data)).toEqual(numbers(150));
  });

  it('reports what stays in Redis, and moves the jobs behind it', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    const flows = new FlowProducer({ connection: scene.redis });
    const flowOf = (id: string) => ({
      name: 'parent',
      queueName: 'emails',
      opts: { jobId: `${id}-parent` },
      children: [{ name: 'child', queueName: 'emails', opts: { jobId: `${id}-child` } }],
    });
    await emails.addBulk(['active', 'failed'].map((name) => ({ name, data: 0 })));
    await scene.withNextJob('emails', () => Promise.resolve());
    await scene.withNextJob('emails', (job, token) => job.moveToFailed(new Error('down'), token));
    await flows.add(flowOf('ready'));
    await scene.withNextJob('emails', (job, token) => job.moveToCompleted('result', token, false));
    await flows.add(flowOf('open'));
    await flows.close();
    await emails.upsertJobScheduler('nightly', { pattern: '0 3 * * *' });
    await emails.add('large', 'x'.repeat(300_000), { jobId: 'large' });
    await emails.add('long', 0, { jobId: 'i'.repeat(257) });
    await scene.redis.sadd('sess:of-ann', 'a set beside the sessions');
    await emails.add('taken', 0, { jobId: 'taken' });
    await emails.addBulk(numbers(120).map((data) => ({ name: 'custom', data, opts: { backoff: { type: 'own' } } })));
    await emails.add('ordinary', 0);
    const kv = await scene.openPeer();
    await createQueue<Moved>(kv, { name: 'emails' }).add({ name: 'new', data: 0 }, { id: 'taken' });

    const lines = (await scene.migrate('emails')).trimEnd().split('\n');
    expect(lines.filter((line) => line.endsWith('it has a custom backoff'))).toHaveLength(120);
    expect(lines.filter((line) => !line.endsWith('it has a custom backoff'))).toEqual([
      'emails: job ready-parent stays in Redis: it is part of a flow',
      'emails: job open-child stays in Redis: it is part of a flow',
      'emails: job large stays in Redis: it is too large',
      `emails: job ${'i'.repeat(257)} stays in Redis: its id is too long`,
      'emails: job taken stays in Redis: an unfinished job on Coterie has its id',
      expect.stringMatching(/^emails: job repeat:nightly:\d+ stays in Redis: it is repeatable$/),
      'emails: moved 1 jobs. Also left in Redis: {"active":1,"failed":1,"repeat":1,"waiting-children":1}',
      'copied 0 sessions',
    ]);
    expect(await emails.getJobCounts('waiting', 'delayed')).toEqual({ waiting: 125, delayed: 1 });
    expect(await drain(kv, 'emails')).toMatchObject([{ name: 'new' }, { name: 'ordinary' }]);
    await scene.migrate('emails');
    expect(await drain(kv, 'emails')).toMatchObject([{ name: 'taken' }]);
  });

  it("reports the jobs beyond Coterie's limits, and moves everything else", async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    const tooLongMs = 11 * 365 * 24 * hourMs;
    await emails.add('lowest', 0, { jobId: 'lowest', priority: 1 });
    // BullMQ 5 accepts this priority.
    await scene.redis.hset('bull:emails:lowest', 'priority', 2 ** 21);
    await emails.add('low', 0, { priority: 2 ** 21 - 1 });
    await emails.add('distant', 0, { jobId: 'distant', delay: tooLongMs });
    await emails.add('at the limit', 0, { delay: 3650 * 24 * hourMs });
    for (const type of ['fixed', 'exponential'])
      await emails.add(type, 0, { jobId: type, attempts: 2, backoff: { type, delay: tooLongMs } });
    await emails.add('endless', 0, { jobId: 'endless', attempts: Number.MAX_VALUE });
    await emails.add('ordinary', 0);
    await scene.bullQueue('reports').add('report', 0);
    await (await serve(await scene.sessionStore())).logIn('ada', hourMs);

    const output = await scene.migrate('emails', 'reports');
    const reports = [...output.matchAll(/^emails: job (\S+) stays in Redis: its (\S+) must /gm)];
    expect(reports.map(([, id, option]) => `${id} ${option}`)).toEqual([
      'fixed backoff',
      'exponential backoff.delayMs',
      'endless attempts',
      'lowest priority',
      'distant delayMs',
    ]);
    expect(output).toMatch(/emails: moved 3 jobs.*\nreports: moved 1 jobs.*\ncopied 1 sessions\n$/);
    expect(await emails.count()).toBe(5);
    expect(await drain(await scene.openPeer(), 'emails')).toMatchObject([{ name: 'ordinary' }, { name: 'low' }]);
  });

  it('refuses to start while a BullMQ worker could take the same jobs', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    await emails.add('later', 0, { delay: hourMs });
    const worker = new Worker('emails', () => Promise.resolve(), { connection: scene.redis });
    await until('the worker has connected', () => emails.getWorkersCount());
    const program = scene.startMigration('emails');
    const code = await program.exited;
    await worker.close();
    expect([code, await emails.count()]).toEqual([1, 1]);
    expect(program.stderr).toContain('stop the BullMQ workers of emails first');
  });

  it('does not repeat a job that was stored and completed, but not yet removed from Redis', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    await emails.add('first', 0, { jobId: 'reused' });
    // BullMQ refuses to remove a locked job, which ends the program between its two writes.
    await scene.redis.set('bull:emails:reused:lock', 'token');
    expect(await scene.startMigration('emails').exited).toBe(1);
    await scene.redis.del('bull:emails:reused:lock');
    const kv = await scene.openPeer();
    expect(await drain(kv, 'emails')).toMatchObject([{ name: 'first' }]);
    expect(await emails.count()).toBe(1);

    await scene.migrate('emails');
    expect([await emails.count(), await drain(kv, 'emails')]).toEqual([0, []]);
    await emails.add('second', 0, { jobId: 'reused' });
    await scene.migrate('emails');
    expect(await drain(kv, 'emails')).toMatchObject([{ name: 'second' }]);
  });

  it('runs each job of a large backlog once and in order, however often it is killed', async () => {
    const scene = await Scene.start();
    const emails = scene.bullQueue('emails');
    const backlog = numbers(3_000);
    await emails.addBulk(backlog.map((data) => ({ name: 'email', data })));
    const killMidway = async (): Promise<void> => {
      const before = await emails.count();
      const program = scene.startMigration('emails');
      await until('jobs are moved', async () => (await emails.count()) < before - 20);
      await program.stop();
      expect(await emails.count()).toBeGreaterThan(0);
    };
    // The first kills also end the member, because the program hosts it.
    await killMidway();
    await killMidway();
    const kv = await scene.openPeer();
    const queue = createQueue<Moved>(kv, { name: 'emails' });
    const done: unknown[] = [];
    const worker = queue.process(({ data }) => void done.push(data.data));
    await killMidway();
    await killMidway();
    await scene.migrate('emails');

    await until('the last job has run', () => done.includes(backlog.at(-1)));
    await worker.close();
    expect(done).toEqual(backlog);
    expect(await queue.counts()).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 0 });
    expect(await emails.count()).toBe(0);
  });
});
