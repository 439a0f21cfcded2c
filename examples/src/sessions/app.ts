// One replica of a web shop. All replicas run this program, each with its own NAME and PORT. They share sessions, a
// rate limit and cache invalidations, without any other server.
import { once } from 'node:events';
import http from 'node:http';
import { closeOnSignals, CoterieError, createCache, createRateLimiter, openPeer } from 'coterie';
import { CoterieStore } from 'coterie/express-session';
import express, { type ErrorRequestHandler, type RequestHandler } from 'express';
import session from 'express-session';

declare module 'express-session' {
  interface SessionData {
    user: string;
  }
}

const { NAME = 'a', PORT = '3001', PEERS = 'a=ws://127.0.0.1:3001/peers', DATA = `./data/${NAME}` } = process.env;
const { SESSION_SECRET } = process.env;
if (SESSION_SECRET === undefined) throw new Error('set SESSION_SECRET to the same value on all replicas');
const peers = Object.fromEntries(PEERS.split(',').map((entry) => entry.split('=') as [string, string]));

const app = express();
const server = http.createServer(app);
const peer = await openPeer({
  name: NAME,
  dataDir: DATA,
  listen: { server, path: '/peers' },
  advertise: peers[NAME],
  cluster: { id: 'shop', peers, secret: process.env['CLUSTER_SECRET'] },
});

// Simulates the shop's database.
const database = peer.namespace('prices/').withEncoding<number>({ value: 'json' });
let loads = 0;
const prices = createCache(peer, {
  name: 'prices',
  ttlMs: 600_000,
  l1: { max: 10_000 },
  async load(sku) {
    loads++;
    return (await database.get(sku))?.value;
  },
});
const orders = createRateLimiter(peer, { name: 'orders', rate: 5, perMs: 3_600_000, burst: 5 });

app.get('/ready', async (_req, res) => {
  await Promise.all([peer.ready(), prices.ready()]);
  res.json({ leader: peer.status().role === 'leader' });
});

app.use(express.json());
app.use(
  session({
    store: new CoterieStore(peer),
    secret: SESSION_SECRET,
    cookie: { maxAge: 3_600_000, sameSite: 'lax' },
    resave: false,
    saveUninitialized: false,
  }),
);

const loggedIn: RequestHandler = (req, res, next) => {
  if (req.session.user === undefined) res.status(401).json({ error: 'log in first' });
  else next();
};

// A real shop checks a password here.
app.post('/login/:user', (req, res, next) => {
  req.session.regenerate((error: unknown) => {
    if (error) {
      next(error);
      return;
    }
    req.session.user = req.params.user;
    // Saved before the response starts, so that a failed save is answered with an error.
    req.session.save((failure: unknown) => (failure ? next(failure) : res.json({ user: req.params.user })));
  });
});

app.post('/logout', (req, res, next) => {
  req.session.destroy((error: unknown) => (error ? next(error) : res.json({})));
});

app.get('/me', loggedIn, (req, res) => {
  res.json({ user: req.session.user });
});

app.post('/orders', loggedIn, async (req, res) => {
  const { ok, remaining, retryAfterMs } = await orders.take(req.session.user!);
  if (!ok) res.status(429).set('Retry-After', `${Math.ceil(retryAfterMs / 1_000)}`);
  res.json({ remaining });
});

app.get('/prices/:sku', async (req, res) => {
  res.json({ price: await prices.get(req.params.sku), loads });
});

app.put('/prices/:sku', loggedIn, async (req, res) => {
  const { price } = (req.body ?? {}) as { price?: unknown };
  if (typeof price !== 'number') {
    res.status(400).json({ error: 'price must be a number' });
    return;
  }
  const sku = req.params.sku as string;
  await database.put(sku, price);
  await prices.invalidate(sku);
  res.json({ price });
});

const unavailable: ErrorRequestHandler = (error, _req, res, next) => {
  if (!(error instanceof CoterieError) || res.headersSent) next(error);
  else res.status(503).json({ error: error.code });
};
app.use(unavailable);

server.listen(Number(PORT), '127.0.0.1');
await once(server, 'listening');
closeOnSignals([server, peer]);
