import { createCache, createLocks, createQueue, openSharedPeer } from 'coterie';
import { CoterieStore } from 'coterie/express-session';
import { CoterieRateLimitStore } from 'coterie/rate-limit';
import { openKv, type StoreOptions } from '../groups/deployed-process.js';
import { loadProduct, settings, type Backend, type Email, type SendEmail } from './shop.js';

/** The data directory of the member that all workers share, or this worker's own member. */
export type CoteriePlace = { readonly sharedDir: string } | StoreOptions;

/** Coterie's adapters and recipes. */
export async function openCoterieBackend(place: CoteriePlace, recommended: boolean, send: SendEmail): Promise<Backend> {
  const kv =
    'sharedDir' in place
      ? await openSharedPeer({ name: 'a', dataDir: place.sharedDir, cluster: { id: 'shop', solo: true } })
      : (await openKv(place)).peer!;
  const { attempts, concurrency, cacheMs } = settings;
  const products = createCache(kv, { name: 'products', load: loadProduct, ttlMs: cacheMs });
  const emails = createQueue<Email>(kv, { name: 'emails', attempts });
  const worker = emails.process((job) => send(job.data), { concurrency });
  const locks = createLocks(kv);
  return {
    sessions: new CoterieStore(kv, recommended ? { touchAfterMs: 600_000 } : {}),
    limits: new CoterieRateLimitStore(kv, { prefix: 'rate-limit/', slack: recommended ? 10 : 0 }),
    product: (id) => products.get(id),
    addEmail: (email) => emails.add(email),
    withLock: (name, work) => locks.mutex(name).run(work),
    commitIndex: async () => (await kv.status()).commitIndex,
    async close() {
      await worker.close();
      await kv.close();
    },
  };
}
