// The measured application. It is the same on every system: only its backend differs.
import { setTimeout as sleep } from 'node:timers/promises';
import express, { type Express, type Request } from 'express';
import { rateLimit, type Store as LimitStore } from 'express-rate-limit';
import session from 'express-session';

/** What the cache holds. */
export interface Product {
  readonly id: string;
  readonly cents: number;
  readonly text: string;
}

interface Customer {
  user?: string;
  cart: { readonly id: string; readonly at: number }[];
}

/** The data of a job. */
export interface Email {
  readonly to: string;
  readonly cart: Customer['cart'];
}

/** The state that the shop's workers share. */
export interface Backend {
  readonly sessions: session.Store;
  readonly limits: LimitStore;
  product(id: string): Promise<Product | undefined>;
  addEmail(email: Email): Promise<unknown>;
  withLock(name: string, work: () => Promise<void>): Promise<void>;
  /** The log entries committed so far. Redis has none. */
  commitIndex(): Promise<number | undefined>;
  close(): Promise<void>;
}

/** The handler of a job. */
export type SendEmail = (email: Email) => Promise<void>;

/** Settings that every backend uses. */
export const settings = { cacheMs: 60_000, attempts: 5, concurrency: 8 } as const;

/** How long the simulated database, payment provider and mail server take. */
export const serviceMs = { database: 2, payment: 2, mail: 5 } as const;

const cartItemsMax = 5;

/** Reads a product from the simulated database. */
export const loadProduct = (id: string): Promise<Product> =>
  sleep(serviceMs.database, { id, cents: 1_999, text: 'A fine chair. '.repeat(30) });

const customerOf = (request: Request): Customer => request.session as unknown as Customer;

/** Every route except the login reads the session and counts toward the user's rate limit. */
export function createShop(backend: Backend): Express {
  const app = express();
  const cookie = { maxAge: 3_600_000 };
  app.use(session({ store: backend.sessions, secret: 'benchmark', cookie, resave: false, saveUninitialized: false }));
  app.post('/login/:user', (request, response) => {
    Object.assign(customerOf(request), { user: request.params.user, cart: [] });
    response.json(request.params.user);
  });

  app.use((request, response, next) => (customerOf(request).user === undefined ? response.sendStatus(401) : next()));
  const keyGenerator = (request: Request): string => customerOf(request).user!;
  // No user reaches this limit, so a refusal is a failure.
  app.use(rateLimit({ store: backend.limits, windowMs: 60_000, limit: 10_000, keyGenerator }));

  app.get('/products/:id', async (request, response) => response.json(await backend.product(request.params.id)));
  app.post('/cart/:id', (request, response) => {
    const customer = customerOf(request);
    customer.cart = [...customer.cart, { id: request.params.id, at: Date.now() }].slice(-cartItemsMax);
    response.json(customer.cart);
  });
  app.post('/emails', async (request, response) => {
    const { user, cart } = customerOf(request);
    await backend.addEmail({ to: `${user!}@example.com`, cart });
    response.sendStatus(202);
  });
  app.post('/checkout', async (request, response) => {
    await backend.withLock(`checkout:${customerOf(request).user!}`, () => sleep(serviceMs.payment));
    response.sendStatus(200);
  });
  return app;
}
