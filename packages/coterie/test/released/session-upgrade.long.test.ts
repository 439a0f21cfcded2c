import { once } from 'node:events';
import fs from 'node:fs';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { CoterieStore } from 'coterie/express-session';
import express from 'express';
import session from 'express-session';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { buildNames as names, cluster, startMember, useLastRelease, type BuildName } from './mixed-builds.js';
import { checkout } from './released-build.mjs';

const { folder, builds } = useLastRelease();
const stores = { current: CoterieStore, released: CoterieStore };

beforeAll(async () => {
  // The application installs the framework.
  const framework = 'node_modules/express-session';
  fs.symlinkSync(path.join(checkout, framework), path.join(folder, framework), 'junction');
  const adapter = pathToFileURL(path.join(folder, 'node_modules/coterie/dist/express-session.js')).href;
  const released = (await import(/* @vite-ignore */ adapter)) as { CoterieStore: typeof CoterieStore };
  stores.released = released.CoterieStore;
});

/** A shop whose sessions have a cart. */
async function startShop(build: BuildName, url: string) {
  const client = await builds[build].connect({ urls: [url], cluster });
  onTestFinished(() => client.close());
  const store = new stores[build](client);
  const options = { store, secret: cluster.secret, resave: false, saveUninitialized: false };
  const app = express().use(session({ ...options, cookie: { maxAge: 3_600_000 } }), (request, response) => {
    const data = request.session as { cart?: string[] };
    if (request.method === 'DELETE') return void request.session.destroy(() => response.json([]));
    if (request.method === 'PUT') data.cart = [...(data.cart ?? []), request.path.slice(1)];
    response.json(data.cart ?? []);
  });
  const server = app.listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  async function send(method: 'GET' | 'PUT' | 'DELETE', cookie = '', item = '') {
    const response = await fetch(`${origin}/${item}`, { method, headers: { cookie } });
    return { cart: await response.json(), cookie: response.headers.get('set-cookie')?.split(';')[0] };
  }
  return { send, ids: async () => Object.keys((await promisify(store.all.bind(store))())!) };
}

test.each(names)('no session is lost beside processes of the last release, on a %s member', async (member) => {
  const url = await startMember(builds[member]);
  const shops = { current: await startShop('current', url), released: await startShop('released', url) };

  /** A read also touches the session, so each build is asked again after the other. */
  async function expectCart(cookie: string | undefined, cart: string[]): Promise<void> {
    for (const build of [...names, ...names]) expect((await shops[build].send('GET', cookie)).cart).toEqual(cart);
  }

  const bystander = await shops.released.send('PUT', '', 'kept');
  const routes = names.flatMap((login) => names.flatMap((save) => names.map((logout) => ({ login, save, logout }))));
  for (const { login, save, logout } of routes) {
    const { cookie } = await shops[login].send('PUT', '', 'tea');
    await expectCart(cookie, ['tea']);
    await shops[save].send('PUT', cookie, 'milk');
    await expectCart(cookie, ['tea', 'milk']);
    await shops[logout].send('DELETE', cookie);
    await expectCart(cookie, []);
  }
  await expectCart(bystander.cookie, ['kept']);
  // The last release lists every key, and must take the note of a logout for an expired session.
  for (const build of names) expect(await shops[build].ids(), build).toHaveLength(1);
});

test('a request of the last release changes its cookie, although this release has extended the session', async () => {
  const client = await builds.current.connect({ urls: [await startMember(builds.current)], cluster });
  onTestFinished(() => client.close());
  const [current, released] = [new stores.current(client), new stores.released(client)];
  const load = async (store: CoterieStore) =>
    (await promisify(store.load.bind(store))('s')) as unknown as session.Session;
  const touch = (store: CoterieStore, data: session.Session) => promisify(store.touch.bind(store))('s', data.touch());
  const cookie = { originalMaxAge: 3_600_000, expires: new Date(Date.now() + 60_000), httpOnly: true, path: '/' };
  await promisify(released.set.bind(released))('s', { cookie });

  const slow = await load(released);
  await touch(current, await load(current));
  slow.cookie.maxAge = 86_400_000;
  await touch(released, slow);
  expect((await load(current)).cookie.originalMaxAge).toBeGreaterThan(80_000_000);
});
