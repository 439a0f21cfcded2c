import { promisify } from 'node:util';
import type { Peer } from 'coterie';
import { CoterieStore } from 'coterie/express-session';
import { KeyvCoterie } from 'coterie/keyv';
import { coterieDriver } from 'coterie/unstorage';
import { atOnce, cycling, fill, growthCase, type GrowthCase } from './growth-case.js';

/** Each adapter, as a write and a read of one key. */
const adapters: Record<string, (peer: Peer) => (key: string) => Promise<unknown>> = {
  session(peer) {
    const store = new CoterieStore(peer);
    return async (key) => {
      await promisify((done: (error: unknown) => void) => store.set(key, { cookie: {} }, done))();
      await promisify((done: (error: unknown) => void) => store.get(key, done))();
    };
  },
  keyv(peer) {
    const store = new KeyvCoterie(peer);
    return (key) => store.set(key, 'value', 600_000).then(() => store.get(key));
  },
  unstorage(peer) {
    const driver = coterieDriver(peer);
    return async (key) => {
      await driver.setItem?.(key, 'value', {});
      await driver.getItem(key);
    };
  },
};

const keyCases = Object.entries(adapters).map(([name, open]): GrowthCase =>
  growthCase(`${name}-keys`, 'set and get', 500, async ({ peer, size }) => {
    const use = open(peer);
    await fill(size, (n) => use(`key-${n}`));
    return cycling(size, (n) => use(`key-${n}`));
  }),
);

export const adapterCases: readonly GrowthCase[] = [
  ...keyCases,
  growthCase('session-waiters', 'get and touch, all in one tick', 50, async ({ peer, size }) => {
    const store = new CoterieStore(peer);
    await promisify((done: (error: unknown) => void) => store.set('one', { cookie: {} }, done))();
    return () =>
      atOnce(size, async () => {
        await promisify((done: (error: unknown) => void) => store.get('one', done))();
        await promisify((done: (error: unknown) => void) => store.touch('one', { cookie: {} }, done))();
      });
  }),
];
