import { once } from 'node:events';
import fs from 'node:fs';
import type { AddressInfo } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { Queue, Worker, type Job } from 'bullmq';
import { RedisStore } from 'connect-redis';
import { createQueue, openSharedPeer, type SharedPeer } from 'coterie';
import express from 'express';
import session from 'express-session';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { expect, onTestFinished } from 'vitest';
import { Program, until } from '@coterie/test-support/programs';
import { freePort } from '../../src/demo/free-ports.js';

const migrate = fileURLToPath(new URL('../../from-redis/migrate.mjs', import.meta.url));

/** The program that the tests start as Redis. */
export const redisServer = process.env.REDIS_BIN ?? 'redis-server';

/** The data of a moved job. */
export interface Moved {
  readonly name: string;
  readonly data: unknown;
}

/** A Redis server, and a folder in which the program opens its peer. All of it ends with the test, in reverse order. */
export class Scene {
  readonly redis: Redis;
  readonly #url: string;
  readonly #folder: string;

  private constructor(url: string, folder: string) {
    this.#url = url;
    this.#folder = folder;
    this.redis = new Redis(url, { maxRetriesPerRequest: null });
    onTestFinished(() => this.redis.disconnect());
  }

  static async start(): Promise<Scene> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-test-'));
    onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
    const port = String(await freePort());
    const server = ownProgram([redisServer, '--bind', '127.0.0.1', '--port', port, '--save', ''], { cwd: folder });
    await server.printed('Ready to accept connections');
    return new Scene(`redis://127.0.0.1:${port}`, folder);
  }

  /** Opens the peer that the program opens. While it is open, the program attaches to it. */
  async openPeer(): Promise<SharedPeer> {
    const dataDir = path.join(this.#folder, 'data/shop');
    const kv = await openSharedPeer({ name: 'a', dataDir, cluster: { id: 'shop', solo: true } });
    onTestFinished(() => kv.close());
    return kv;
  }

  bullQueue(name: string): Queue {
    const queue = new Queue(name, { connection: this.redis });
    onTestFinished(() => queue.close());
    return queue;
  }

  /** Takes the next job of a queue as a BullMQ worker would, and disconnects that worker after `act`. */
  async withNextJob(name: string, act: (job: Job, token: string) => Promise<unknown>): Promise<void> {
    const worker = new Worker(name, null, { connection: this.redis });
    try {
      await act(await worker.getNextJob('token'), 'token');
    } finally {
      await worker.close();
    }
    const queue = this.bullQueue(name);
    await until('the worker has disconnected', async () => (await queue.getWorkersCount()) === 0);
  }

  async sessionStore(options: { disableTTL?: boolean; ttl?: number } = {}): Promise<RedisStore> {
    const client = await createClient({ url: this.#url }).connect();
    onTestFinished(() => client.destroy());
    return new RedisStore({ client, ...options });
  }

  startMigration(...queues: string[]): Program {
    return ownProgram([process.execPath, migrate, ...queues], { cwd: this.#folder, env: { REDIS_URL: this.#url } });
  }

  /** Runs the program to its end. @returns its output */
  async migrate(...queues: string[]): Promise<string> {
    const program = this.startMigration(...queues);
    expect({ code: await program.exited, stderr: program.stderr }).toEqual({ code: 0, stderr: '' });
    return program.stdout;
  }
}

function ownProgram(...args: ConstructorParameters<typeof Program>): Program {
  const program = new Program(...args);
  onTestFinished(() => program.stop());
  return program;
}

/** Completes the waiting jobs of a queue, one at a time. @returns them in that order */
export async function drain(kv: SharedPeer, name: string): Promise<(Moved & { id: string })[]> {
  const queue = createQueue<Moved>(kv, { name });
  const { waiting } = await queue.counts();
  const jobs: (Moved & { id: string })[] = [];
  const worker = queue.process(({ id, data }) => void jobs.push({ id, ...data }));
  await until('the queue is drained', () => jobs.length >= waiting);
  await worker.close();
  return jobs;
}

/** The requests of an application with logins. */
export interface Site {
  /** @returns the cookie. Without `maxAgeMs`, it has no expiry. */
  logIn(user: string, maxAgeMs?: number): Promise<string>;
  /** @returns the session's user after the request, or `anonymous` */
  visit(cookie: string, path?: '/' | '/rename' | '/logout'): Promise<string>;
}

/** Serves the same application, with the same secret, on any store. */
export async function serve(store: session.Store): Promise<Site> {
  const app = express();
  app.use(session({ store, secret: 'the same secret', resave: false, saveUninitialized: false }));
  app.get('/login/:user', (request, response) => {
    Object.assign(request.session, { user: request.params.user });
    if (request.query.maxAgeMs) request.session.cookie.maxAge = Number(request.query.maxAgeMs);
    response.end();
  });
  app.get('/rename', (request, response) => response.end(Object.assign(request.session, { user: 'renamed' }).user));
  app.get('/logout', (request, response) => request.session.destroy(() => response.end('anonymous')));
  app.get('/', (request, response) => response.end((request.session as { user?: string }).user ?? 'anonymous'));
  const server = app.listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    async logIn(user, maxAgeMs) {
      const response = await fetch(`${origin}/login/${user}?maxAgeMs=${maxAgeMs ?? ''}`);
      await response.text();
      return response.headers.getSetCookie()[0]!.split(';')[0]!;
    },
    visit: async (cookie, path = '/') => (await fetch(origin + path, { headers: { cookie } })).text(),
  };
}

/** The session id in a signed cookie. */
export const idOf = (cookie: string): string => /=s:([^.]+)\./.exec(decodeURIComponent(cookie))![1]!;
