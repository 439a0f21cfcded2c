import { Queue, Worker } from 'bullmq';
import { RedisStore as SessionStore } from 'connect-redis';
import { Redis } from 'ioredis';
import { RedisStore as LimitStore } from 'rate-limit-redis';
import { createClient } from 'redis';
import Redlock from 'redlock';
import { loadProduct, settings, type Backend, type Email, type Product, type SendEmail } from './shop.js';

const lockMs = 10_000;

/** The usual library for each job. connect-redis needs the client `redis`, and Redlock needs `ioredis`. */
export async function openRedisBackend(port: number, recommended: boolean, send: SendEmail): Promise<Backend> {
  const address = { host: '127.0.0.1', port };
  const client = await createClient({ socket: address }).connect();
  const connection = new Redis({ ...address, maxRetriesPerRequest: null });
  const { attempts, concurrency, cacheMs } = settings;
  const emails = new Queue<Email>('emails', { connection, defaultJobOptions: { attempts, removeOnComplete: true } });
  const worker = new Worker<Email>('emails', (job) => send(job.data), { connection, concurrency });
  const redlock = new Redlock([connection as unknown as Redlock.CompatibleRedisClient]);
  return {
    sessions: new SessionStore({ client, disableTouch: recommended }),
    limits: new LimitStore({ sendCommand: (...command) => client.sendCommand(command) }),
    async product(id) {
      const cached = await client.get(`product:${id}`);
      if (cached !== null) return JSON.parse(cached) as Product;
      const product = await loadProduct(id);
      await client.pSetEx(`product:${id}`, cacheMs, JSON.stringify(product));
      return product;
    },
    addEmail: (email) => emails.add('email', email),
    async withLock(name, work) {
      const lock = await redlock.lock(name, lockMs);
      try {
        await work();
      } finally {
        await lock.unlock();
      }
    },
    commitIndex: () => Promise.resolve(undefined),
    async close() {
      await worker.close();
      await Promise.all([client.close(), connection.quit()]);
    },
  };
}
