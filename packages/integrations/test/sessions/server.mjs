// One process of an application with sessions. A request loads its session, answers `100 Continue`, and acts when its
// body arrives. So a test decides how requests overlap.
import { randomUUID } from 'node:crypto';
import http from 'node:http';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import fastifyCookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import { openSharedPeer } from 'coterie';
import { CoterieStore } from 'coterie/express-session';
import express from 'express';
import expressSession from 'express-session';
import fastify from 'fastify';

const { dataDir, secret, framework, storeOptions, resave, maxAge } = JSON.parse(process.argv[2] ?? '');
const kv = await openSharedPeer({ name: 'a', dataDir, cluster: { id: 'shop', solo: true }, logger: false });
const store = new CoterieStore(kv, storeOptions);
const options = { store, secret, saveUninitialized: false, cookie: { secure: false, maxAge } };

/**
 * @param {any} request the framework's
 * @param {http.IncomingMessage} body
 * @param {http.ServerResponse} response
 */
async function act(request, body, response) {
  const call = (/** @type {string} */ method) =>
    new Promise((resolve) =>
      request.session[method]((/** @type {unknown} */ error) => resolve(error === undefined || error === null)),
    );
  if (body.headers['x-new-value'] !== undefined) {
    request.session.value = Number(body.headers['x-new-value']);
    await call('save');
  }
  response.writeContinue();
  const { action, value } = /** @type {{ action: string, value: number }} */ (await json(body));
  if (action === 'logout') await call('destroy');
  if (action.startsWith('end the cookie')) request.session.cookie.expires = new Date(1);
  if (action.endsWith('and save')) await call('save');
  if (action === 'login' && (await call('regenerate'))) request.session.value = value;
  if (action === 'clear') await promisify(store.clear.bind(store))();
  if (action.startsWith('save') && request.session.value !== undefined) request.session.value = value;
  if (action === 'save at once' && request.session.value !== undefined) await call('save');
  // The end of a TTL deletes the key, and nothing else.
  if (action === 'expire') await kv.delete(`sessions/${value}`);
  const { sessionStoreId, id, value: current } = request.session ?? {};
  return { id: sessionStoreId ?? id, value: current };
}

/** @returns {Promise<http.RequestListener>} */
async function application() {
  if (framework === 'express') {
    const genid = (/** @type {http.IncomingMessage} */ { headers }) => {
      const id = headers['x-new-id'] ?? randomUUID();
      // A later login of the same request needs another id.
      delete headers['x-new-id'];
      return String(id);
    };
    return express().use(expressSession({ ...options, resave, genid }), async (request, response) => {
      response.set('x-session', JSON.stringify(await act(request, request, response))).redirect('/');
    });
  }
  const app = fastify().register(fastifyCookie).register(fastifySession, options);
  app.addContentTypeParser('*', (_request, _body, done) => done(null));
  app.post('/', async (request, reply) => {
    return reply.header('x-session', JSON.stringify(await act(request, request.raw, reply.raw))).redirect('/');
  });
  await app.ready();
  return (request, response) => app.routing(request, response);
}

const server = http.createServer().on('checkContinue', await application());
server.listen(0, '127.0.0.1', () => process.send?.(server.address()));
process.on('disconnect', () => process.exit());
