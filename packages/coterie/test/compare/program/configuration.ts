import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { createConfig, createConfigHandler, formatConfig, parseConfig } from 'coterie';
import type { ConfigHandler, ConfigNamespaceOptions } from 'coterie';
import { fail, session, type App, type Scenarios, type Tours } from './app.js';
import { sleep } from './cluster.js';
import { collect } from './recording.js';

const by = { author: 'ann' };
const config = ({ kv }: App) => createConfig(kv, session);
const namespace = (app: App, options?: ConfigNamespaceOptions) => config(app).namespace('n', options);
const publish = async (app: App, n: number) => (await namespace(app).draft()).set('n', n).publish(by);

// These load their libraries, which takes real time.
const files: unknown[] = [];
for (const format of ['json', 'yaml', 'env', 'properties'] as const) {
  const text = await formatConfig({ items: { n: 1, digits: '007', text: 'a b\nü', list: [true, null] } }, format);
  files.push(text, await parseConfig(text, format));
}

/** A request without a connection, which would need real time. */
function get(handler: ConfigHandler, url: string, method = 'GET'): Promise<unknown> {
  const request = Object.assign(new IncomingMessage(new Socket()), { method, url, complete: true });
  const response = new ServerResponse(request);
  let body = '';
  const write = (chunk: string | Buffer = '') => {
    body += String(chunk);
    return true;
  };
  return new Promise((resolve) => {
    const end = (chunk?: string) => {
      write(chunk);
      resolve([response.statusCode, response.statusCode === 200 && body !== '' && JSON.parse(body)]);
      response.emit('close');
    };
    handler(request, Object.assign(response, { write, end }));
  });
}

export const configScenarios: Scenarios = {
  async createConfig(app) {
    if (app.name === 'a') await publish(app, 1);
    const client = app.own(await namespace(app).client({ instanceId: app.name }));
    const view = app.own(await namespace(app).follow());
    client.on('n', (n, old) => app.receive('listener', [n, old]));
    app.observe(client.changes());
    return {
      call: async () => [client.get('n'), (await namespace(app).current())?.version],
      change: () => publish(app, 2).then(() => publish(app, 3)),
      state: async () => [client.stale, view.resolve(), await namespace(app).instances()],
    };
  },

  async createConfigHandler(app) {
    if (app.name === 'a') await publish(app, 1);
    const handler = app.own(createConfigHandler(config(app), { prefix: '/config' }));
    app.background('long poll', get(handler, '/config/n?version=1&wait=30s'));
    return { call: () => get(handler, '/config/n'), change: () => publish(app, 2) };
  },
};

export const configTours: Tours = {
  async 'createConfig: slow listeners'(a, b) {
    await publish(b, 0);
    const client = await namespace(a).client();
    client.on('n', fail);
    client.on('n', async (n) => {
      a.receive(`release ${JSON.stringify(n)}`, n);
      await sleep(60_000);
    });
    client.on('n', (n) => sleep(n === 1 ? 300 : 10).then(() => a.receive('applied', n)));
    for (const n of [1, 2, 3]) await publish(b, n);
    await sleep(20_000);
  },

  async 'createConfig: an overdue listener'(a, b) {
    await publish(b, 0);
    const client = await namespace(a).client();
    let used: unknown = 0;
    let isChained = true;
    client.on('n', async (n, old) => {
      // Older values take longer, so calls that overlap end in the wrong order.
      await sleep(400 / Number(n));
      isChained &&= old === used;
      used = n;
      if (n === 1) await sleep(11_000);
    });
    for (const n of [1, 2, 3, 4]) await publish(b, n);
    await sleep(13_000);
    a.receive('last value', used);
    a.receive('each old value was in use', isChained);
  },

  async 'createConfig: releases'(a, b) {
    const cipher = { keyId: 'k', keys: { k: new Uint8Array(32), next: new Uint8Array(32).fill(1) } };
    const own = namespace(a, { cipher });
    const [stale, client] = [await own.draft(), await namespace(b, { cipher }).client({ instanceId: 'b' })];
    client.on('n', (n, old) => b.receive('listener', [n, old]));
    await a.steps(
      () => files,
      () => Promise.all([own.current(), Promise.resolve(client.get('n', 'default'))]),
      () => publish(a, 1),
      () => stale.set('n', 9).publish(by),
      () => publish(a, 1),
      async () => (await own.draft()).set('other', [1]).save({ name: 'd', ...by }),
      () => own.drafts.list(),
      async () => (await namespace(a, { twoPerson: true }).drafts.open('d')).publish(by),
      async () => (await own.drafts.open('d')).publish({ author: 'bob', comment: 'reviewed' }),
      () => own.drafts.discard('d', by),
      async () => (await own.draft()).delete('n').setSecret('password', 'p').publish(by),
      () => own.rotate({ keyId: 'next', ...by }),
      () => own.diff(1, 3),
      () => namespace(a, { authorize: () => false }).rollback({ to: 1, ...by }),
      () => own.rollback({ to: 1, expect: 1, ...by }),
      () => own.rollback({ to: 1, ...by }),
      () => own.release(99),
      () => collect(own.history({ limit: 3 })),
      async () => (await collect(own.audit())).map(({ diffHash, ...entry }) => entry),
      () => own.verifyAudit(),
      () => config(a).namespaces(),
      async () => (await namespace(a, { keep: 2 }).draft()).set('n', 5).publish(by),
    );
  },

  async 'createConfig: gray releases'(a, b) {
    const [own, labels] = [namespace(a), { zone: 'x' }];
    const handler = createConfigHandler(config(a), { prefix: '/config' });
    await publish(a, 1);
    b.consume('releases', (await namespace(b).client({ instanceId: 'b', labels })).changes());
    const start = async (name: string, rule: object) =>
      own.gray.start({ name, draft: (await own.draft()).set('n', name), rules: [rule], ...by });
    const [view, share] = [await own.follow(), await start('share', { percent: 30 })];
    const selected = () => Array.from({ length: 40 }, (_, at) => view.resolve({ instanceId: `${at}` }).gray);
    await a.steps(
      () => sleep(50).then(selected),
      () => share.setPercent(70).then(() => sleep(50).then(selected)),
      () => own.gray.list(),
      () => share.promote(),
      () => share.abandon(),
      () => start('zone', { labels }).then(() => own.resolve({ labels })),
      () => sleep(1_500).then(() => own.instances()),
      async () =>
        (await own.gray.open('zone')).autoRollback({ metric: () => 1, above: 0, forMs: 400, intervalMs: 200, ...by })
          .done,
      async () => get(handler, `/config/n?version=${(await own.current())!.version}&wait=1s`),
      () => get(handler, '/config/n?version=x'),
      () => get(handler, '/config/missing'),
      () => get(handler, '/config/n', 'POST'),
    );
  },
};
