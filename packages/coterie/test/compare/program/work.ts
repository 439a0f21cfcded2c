import { createCron, createQueue, createRunCoordinator, createTopics } from 'coterie';
import type { CronJob, CronRun, JobOptions, Peer, QueueJob, SubscribeOptions, TopicMessage } from 'coterie';
import { aborted, fail, session, type App, type Scenarios, type Tours } from './app.js';
import { sleep } from './cluster.js';
import { collect } from './recording.js';

const cron = ({ kv }: App) => createCron(kv, session);
const everySecond = '* * * * * *';
const acknowledge = (message: TopicMessage<unknown>) => message.ack().then(() => [message.data, message.attempt]);

function topic(options: (app: App) => SubscribeOptions): Scenarios[string] {
  return async (app) => {
    const news = createTopics(app.kv).topic('t');
    const subscription = app.own(news.subscribe(options(app)));
    await subscription.ready;
    app.consume('messages', subscription, acknowledge);
    return { call: (id) => news.publish(id), settleMs: options(app).group ? 2_000 : 300 };
  };
}

/** Each process has its own job, because the winner of a race for a run is arbitrary. */
function cronJob(expression: string, options: JobOptions, handler: (app: App, run: CronRun<Peer>) => unknown) {
  return async (app: App) => {
    const job = await cron(app).schedule(app.name, expression, (run) => handler(app, run), { tz: 'UTC', ...options });
    app.consume('runs', app.own(job).runs());
    return { call: () => job.history(), settleMs: 1_000 };
  };
}

export const workScenarios: Scenarios = {
  'createQueue: short jobs'(app) {
    const queue = createQueue<string>(app.kv, { name: 'q' });
    const handler = ({ data, attempt }: QueueJob<string>) => app.receive('jobs', [data, attempt]);
    if (app.name === 'a')
      app.background('worker', app.own(queue.process(handler, { ...session, concurrency: 20 })).closed);
    return { call: (id) => queue.add(id, { id }), state: () => queue.counts() };
  },

  async 'createQueue: a long job'(app) {
    const queue = createQueue<string>(app.kv, { name: 'q' });
    const handler = async ({ attempt, signal }: QueueJob<string>) => {
      app.receive('attempts', attempt);
      await app.work(signal);
      signal.throwIfAborted();
    };
    await queue.add('', { id: 'long' });
    app.background('worker', app.own(queue.process(handler, { ...session, closeTimeoutMs: 500 })).closed);
    return { call: () => queue.add('', { id: 'long' }), state: () => queue.counts() };
  },

  'createTopics: subscribers': topic(() => ({})),
  'createTopics: consumer groups': topic(({ name }) => ({ group: name })),
  'createCron: a long run': cronJob('1 0 0 * * *', { claim: 'after' }, (app, { signal }) => app.work(signal)),
  'createCron: short runs': cronJob('1,2 0 0 * * *', {}, (app, { id }) => app.receive('starts', id)),

  createRunCoordinator: ({ kv }) => ({ call: (id) => createRunCoordinator(kv).shouldRun(id.slice(0, 2), 60_000) }),
};

export const workTours: Tours = {
  async 'createQueue: producers'(a, b) {
    const queue = createQueue<string>(a.kv, { name: 'q' });
    const bulk = Array.from({ length: 200 }, (_, at) => ({ data: `${at}`, priority: at % 3 }));
    const handler = ({ data }: QueueJob<string>) => sleep(20).then(() => b.receive('jobs', data));
    await a.steps(
      () => queue.pause().then(() => queue.isPaused()),
      () => createQueue<string>(b.kv, { name: 'q' }).process(handler, { concurrency: 20 }),
      () => queue.add('plain', { id: 'plain' }),
      () => queue.add('duplicate', { id: 'plain' }),
      () => queue.add('delayed', { id: 'delayed', delayMs: 2_000 }),
      () => queue.add('cancelled', { id: 'cancelled', delayMs: 1_000 }),
      () => queue.add('invalid', { delayMs: -1 }),
      () => queue.addBulk(['x', 'x', 'plain'].map((id) => ({ id, data: id }))),
      () => queue.addBulk(bulk).then(({ length }) => length),
      () => a.kv.txn({ success: [queue.addOp('in a transaction')] }).then(({ succeeded }) => succeeded),
      async () => [await queue.cancel('cancelled'), await queue.cancel('cancelled')],
      () => queue.counts(),
      () => queue.resume().then(() => sleep(1_200)),
      () => queue.counts(),
      () => queue.add('again', { id: 'plain' }),
    );
  },

  async 'createQueue: failures'(app) {
    const [queue, sinceMs] = [createQueue<string>(app.kv, { name: 'q' }), Date.now()];
    const handler = async (job: QueueJob<string>) => {
      app.receive(job.data, [job.attempt, Math.floor((Date.now() - sinceMs) / 1_000)]);
      if (job.data === 'slow') await aborted(job.signal).then(() => app.receive('signal', job.signal));
      if (job.data === 'atomic') app.receive('result', await job.complete({ success: [app.kv.op.add('n', 1)] }));
      else fail();
    };
    const worker = queue.process(handler, { concurrency: 5, timeoutMs: 500 });
    const failed = (limit?: number) => queue.failed({ limit }).then((jobs) => jobs.map(({ id }) => id));
    await app.steps(
      () => queue.add('default', { id: 'default' }),
      () => queue.add('fixed', { id: 'fixed', attempts: 3, backoff: 1_000 }),
      () => queue.add('doubling', { id: 'doubling', attempts: 4, backoff: { type: 'exponential', delayMs: 1_000 } }),
      () => queue.add('slow', { id: 'slow', attempts: 1 }),
      () => queue.add('atomic', { id: 'atomic' }),
      () => queue.cancel('slow'),
      () => sleep(9_000).then(() => queue.failed()),
      () => failed(1),
      async () => [await queue.remove('fixed'), await queue.remove('fixed')],
      async () => [await queue.retry('slow'), await queue.retry('missing')],
      () => sleep(100).then(() => worker.close()),
      () => Promise.all([failed(), queue.counts()]),
    );
  },

  async createTopics(app) {
    const news = createTopics(app.kv).topic('t');
    const short = createTopics(app.kv).topic('short', { retention: { count: 5 } });
    const group = { group: 'g', from: 'earliest', maxAttempts: 3, ackTimeoutMs: 1_000, maxInFlight: 1 } as const;
    const first = async (options: SubscribeOptions, of = news) =>
      (await collect(of.subscribe({ ...options, signal: AbortSignal.timeout(500) }), 1))[0]?.data;
    await news.publish('refused');
    const { revision } = await news.publish('forgotten');
    await app.kv.txn({ success: [news.publishOp('good')] });
    const subscription = news.subscribe(group);
    app.consume('messages', subscription, async (message) => {
      if (message.data === 'refused') await message.nack({ delayMs: 200 });
      else if (message.data === 'good' || message.attempt > 1) await message.ack();
      return [message.data, message.attempt];
    });
    await app.steps(
      () => first({ from: 'earliest' }),
      () => first({ from: revision }),
      () => first({}),
      () => news.publish(undefined),
      () => sleep(4_000).then(() => subscription.close()),
      () => first({ from: 'earliest' }, news.deadLetters('g')),
      () => news.publish('later').then(() => first({ group: 'g' })),
      () => news.deleteGroup('g').then(() => first(group)),
      async () => {
        for (let n = 0; n < 40; n++) await short.publish(n);
      },
      () => sleep(1_000).then(() => first({ from: 'earliest' }, short)),
    );
  },

  async 'createCron: options'(a, b) {
    const schedule = (name: string, options: JobOptions, ms = 0, app = a) => {
      const handler = (run: CronRun<Peer>) => sleep(ms).then(() => a.receive(name, [run.scheduledAt, run.signal]));
      return cron(app).schedule(name, everySecond, handler, options);
    };
    const misfires = () =>
      Promise.all(
        [undefined, 'skip', 'once', { catchUp: 2 }].map((misfire, at) =>
          schedule(`misfire ${at}`, { misfire, startDeadlineMs: 200 } as JobOptions),
        ),
      );
    const close = (jobs: CronJob[]) => Promise.all(jobs.map((job) => job.close()));
    await close(await misfires());
    const failing = await cron(a).schedule('failing', everySecond, fail);
    const jobs = await Promise.all([
      ...([undefined, 'allow', 'replace'] as const).map((overlap) =>
        schedule(`overlap ${overlap}`, { overlap }, 1_200),
      ),
      ...[a, b].map((app) => schedule('shared', {}, 0, app)),
    ]);
    await a.steps(
      () => cron(a).schedule('invalid', 'never', fail),
      () => cron(a).schedule('failing', everySecond, fail),
      async () => (await cron(a).schedule('daily', '0 3 * * *', fail, { tz: 'Asia/Tokyo' })).next(),
      () => sleep(4_000).then(() => failing.history()),
      async () => jobs.push(...(await misfires())),
      () => sleep(1_000).then(() => close([failing, ...jobs])),
      async () => [await cron(b).remove('failing'), await cron(b).remove('missing')],
      () => cron(b).remove('daily'),
    );
  },

  async 'createCron: a run closes its job'(app) {
    const job: CronJob = await cron(app).schedule('j', everySecond, async () => {
      await job.close();
      await sleep(1_000);
      app.event('run ends');
    });
    await sleep(1_000);
    await job.close();
    app.event('closed');
  },
};
