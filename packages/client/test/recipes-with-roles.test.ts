import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type ClientAccount, type Peer } from '@coterie/peer';
import { createBarriers, createLocks, createRegistry, createSingletons } from '@coterie/recipes';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { connect, type Client } from '../src/index.js';

const secretOf = (name: string): string => `the secret of ${name}, long enough`;
const accounts: Readonly<Record<string, ClientAccount>> = {
  one: { secret: secretOf('one'), roles: { '~recipes/': 'write' } },
  other: { secret: secretOf('other'), roles: { '~recipes/': 'write' } },
  stranger: { secret: secretOf('stranger'), roles: { 'team/': 'write' } },
};

let peer: Peer;
let join: (name: string) => Promise<Client>;
let one: Client;
let other: Client;
let stranger: Client;

beforeAll(async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'r', secret: secretOf('cluster'), peers: { a: url } },
    clients: accounts,
  });
  await peer.ready();
  join = (name) => connect({ name, urls: [url], cluster: { id: 'r', secret: secretOf(name) } });
  [one, other, stranger] = [await join('one'), await join('other'), await join('stranger')];
});

afterAll(async () => {
  for (const client of [one, other, stranger]) await client.close();
  await peer.close();
});

it('a client can call a singleton that a client with another name serves', async () => {
  const served = createSingletons(one).singleton('seats', { take: (_: object) => 'taken' });
  await served.call('take', {});
  expect(await createSingletons(other).singleton('seats').call('take', {})).toBe('taken');
});

it("a client can force-release another client's lock, which aborts the holder's signal", async () => {
  const held = await createLocks(one).mutex('job').acquire();
  const told = new Promise((resolve) => held.signal.addEventListener('abort', resolve));
  expect(await createLocks(other).release({ name: 'job', token: held.token })).toBe(true);
  await told;
});

it('replicas with one name acknowledge drains separately', async () => {
  const readers = async () => (await peer.range({ prefix: '~recipes/service-readers/' })).entries.length;
  const before = await readers();
  await using first = await join('one');
  await using second = await join('one');
  for (const replica of [first, second]) await createRegistry(replica).service('pay').ready();
  expect(await readers()).toBe(before + 2);
  await first.close();
  await vi.waitFor(async () => expect(await readers()).toBe(before + 1), { timeout: 20_000 });
});

it('a client without access to the registry gets ERR_PERMISSION instead of waiting', async () => {
  const service = createRegistry(stranger).service('payments');
  await expect(service.ready()).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
  await expect(service.call(() => Promise.resolve())).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
});

it('a client without access to a barrier gets ERR_PERMISSION instead of waiting', async () => {
  await expect(createBarriers(stranger).barrier('b').wait()).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
});

it('a client keeps its own leases when a lease that it attached from another client is revoked', async () => {
  const ttlMs = 4_000;
  const foreign = await other.lease({ ttlMs });
  await other.put('~recipes/tied', 'v', { lease: foreign });
  const own = await one.lease({ ttlMs });
  const attached = await one.attachLease(foreign.id, { keepAlive: true });
  await other.delete('~recipes/tied');
  await foreign.revoke();
  await vi.waitFor(() => expect(attached.held).toBe(false), 3 * ttlMs);
  await own.renew();
  expect(own.held).toBe(true);
});

it('an allow hook that excludes some keys permits leases, and refuses ranges that include those keys', async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const allow: ClientAccount['allow'] = ({ within, touches }) => within('shop/') && !touches('shop/finance/');
  const solo = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'h', secret: secretOf('cluster'), peers: { a: url } },
    clients: { shop: { secret: secretOf('shop'), allow } },
  });
  await solo.ready();
  const shop = await connect({ name: 'shop', urls: [url], cluster: { id: 'h', secret: secretOf('shop') } });
  const lease = await shop.lease({ ttlMs: 60_000 });
  await shop.put('shop/a', 'v', { lease });
  const refused = { code: 'ERR_PERMISSION' };
  await expect(shop.get('shop/finance/x')).rejects.toMatchObject(refused);
  await expect(shop.range({ prefix: 'shop/' })).rejects.toMatchObject(refused);
  await expect(shop.range({ prefix: 'shop/a' })).resolves.toMatchObject({ entries: [{ key: 'shop/a' }] });
  await shop.close();
  await solo.close();
});
