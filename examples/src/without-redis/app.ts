// One worker of a web shop with login sessions, a rate limit, a cache, a chat, a job queue and a cron job. Every worker
// on every host runs this program, under main.ts or PM2. There is no other server.
import http from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { closeOnSignals, CoterieError, createCache, createCron, createQueue, op, openSharedPeer } from 'coterie';
import { CoterieStore } from 'coterie/express-session';
import { CoterieRateLimitStore } from 'coterie/rate-limit';
import { createAdapter } from 'coterie/socket.io';
import express, { type ErrorRequestHandler, type Request } from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { Server } from 'socket.io';

declare module 'express-session' {
  interface SessionData {
    user: string;
  }
}

const { NAME = 'a', HOST = '127.0.0.1', PORT = '3000', PEERS = 'a=wss://127.0.0.1:7001' } = process.env;
const { DATA = `./data/${NAME}`, SCHEDULE = '* * * * *', CLUSTER_SECRET, SESSION_SECRET } = process.env;
if (!CLUSTER_SECRET || !SESSION_SECRET) throw new Error('set CLUSTER_SECRET and SESSION_SECRET, the same on all hosts');
const peers = Object.fromEntries(PEERS.split(',').map((entry) => entry.split('=') as [string, string]));
if (peers[NAME] === undefined) throw new Error(`PEERS has no entry for ${NAME}`);

// The workers of a host share one member of the cluster. If the worker that runs it exits, another takes over.
const kv = await openSharedPeer({
  name: NAME,
  dataDir: DATA,
  listen: { host: HOST, port: Number(new URL(peers[NAME]).port), tls: 'secret' },
  cluster: { id: 'shop', secret: CLUSTER_SECRET, peers },
});

// The keys under `prices/` simulate the shop's database.
const prices = createCache(kv, { name: 'prices', load: async (sku) => (await kv.get(`prices/${sku}`))?.value });

const orders = createQueue<{ user: string }>(kv, { name: 'orders', attempts: 5, logger: console });
const worker = orders.process(
  async (job) => {
    await sleep(200, undefined, { signal: job.signal }); // A real shop calls its payment provider here.
    // A job runs again if its worker dies, but these writes are applied exactly once.
    await job.complete({ success: [op.put(`receipts/${job.data.user}/${job.id}`, 'paid'), op.add('sold', 1)] });
  },
  { concurrency: 8 },
);

await createCron(kv, { logger: console }).schedule(
  'report',
  SCHEDULE,
  async (run) => {
    const sold = (await kv.get('sold'))?.value ?? '0';
    await run.kv.put(`reports/${run.scheduledAt.toISOString()}`, sold, { ttlMs: 86_400_000 });
  },
  // Repeats a run whose worker died, and makes up for runs that were due during an election.
  { tz: 'UTC', claim: 'after', misfire: { catchUp: 100 } },
);

const sessions = session({
  store: new CoterieStore(kv),
  secret: SESSION_SECRET,
  cookie: { maxAge: 3_600_000, sameSite: 'lax' }, // Behind HTTPS, add `secure` and set Express's `trust proxy`.
  resave: false,
  saveUninitialized: false,
});

const app = express();
app.get('/health', async (_req, res) => res.json({ leader: (await kv.status()).leader }));
app.use(express.json(), sessions);

// A counted request is a replicated write, so limit the routes that need it.
const logins = rateLimit({
  windowMs: 900_000,
  limit: 10,
  store: new CoterieRateLimitStore(kv, { prefix: 'rate-limit/login/' }),
});
app.post('/login/:user', logins, (req, res, next) => {
  // A real shop checks a password here.
  req.session.regenerate((error: unknown) => {
    if (error) {
      next(error);
      return;
    }
    req.session.user = encodeURIComponent(req.params.user as string); // It becomes a part of keys.
    // Saved before the response starts, so that a failed save is answered with an error.
    req.session.save((failure: unknown) => (failure ? next(failure) : res.json({ user: req.session.user })));
  });
});

app.use((req, res, next) => (req.session.user ? next() : res.status(401).json({ error: 'log in first' })));
app.get('/me', (req, res) => res.json({ user: req.session.user }));

app.get('/prices/:sku', async (req, res) => res.json({ price: Number(await prices.get(req.params.sku)) }));
app.put('/prices/:sku', async (req, res) => {
  const { price } = (req.body ?? {}) as { price?: unknown };
  if (typeof price !== 'number') return res.status(400).json({ error: 'price must be a number' });
  await kv.put(`prices/${req.params.sku}`, String(price));
  await prices.invalidate(req.params.sku);
  return res.json({ price });
});

async function list(prefix: string): Promise<Record<string, string>> {
  const { entries } = await kv.range({ prefix }, { reverse: true, limit: 1_000 });
  return Object.fromEntries(entries.map(({ key, value }) => [key.slice(prefix.length), value]));
}
app.post('/orders', async (req, res) => res.status(202).json(await orders.add({ user: req.session.user! })));
app.get('/receipts', async (req, res) => res.json(await list(`receipts/${req.session.user}/`)));
app.get('/reports', async (_req, res) => res.json(await list('reports/')));

const unavailable: ErrorRequestHandler = (error, _req, res, next) => {
  if (!(error instanceof CoterieError) || res.headersSent) next(error);
  else res.status(error.retryable ? 503 : 500).json({ error: error.code });
};
app.use(unavailable);

const server = http.createServer(app);
const adapter = createAdapter(kv, { logger: console });
// Without HTTP long-polling, a client needs no sticky load balancing.
const io = new Server(server, { transports: ['websocket'], connectionStateRecovery: { skipMiddlewares: false } });
io.adapter(adapter);
io.engine.use(sessions);
io.use((socket, next) => next((socket.request as Request).session.user ? undefined : new Error('log in first')));
io.on('connection', (socket) => {
  const { user } = (socket.request as Request).session;
  // A client can recover missed messages only after it has received an event.
  if (!socket.recovered) socket.emit('welcome', user);
  socket.on('chat', (text: unknown, ack: unknown) => {
    if (typeof ack !== 'function') return;
    const reply = ack as (result: { ok: boolean }) => void;
    if (typeof text !== 'string' || text.length > 1_000) {
      reply({ ok: false });
      return;
    }
    io.emit('chat', { user, text });
    // Once the broadcast is committed, it reaches the other workers even if this host dies.
    adapter.flush().then(
      () => reply({ ok: true }),
      () => reply({ ok: false }),
    );
  });
});

// A reload stops the old worker as soon as this one listens, so it must already receive broadcasts.
await adapter.flush();
server.listen(Number(PORT), HOST);
// Closing `io` saves its clients' state for recovery, and closes the HTTP server. That needs `kv`, which closes last.
closeOnSignals([io, worker, kv], { timeoutMs: 30_000 });
