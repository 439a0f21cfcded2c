import type { Peer } from '@coterie/peer';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { CoterieError } from '@coterie/errors';
import { describe, expect, it, vi } from 'vitest';
import { serveEtcd } from '../src/index.js';
import { EtcdClient, etcdStatus, serve, type Message } from './gateway.js';

const [lock, unlock] = ['v3lockpb.Lock/Lock', 'v3lockpb.Lock/Unlock'];
const election = (method: string): string => `v3electionpb.Election/${method}`;
const name = btoa('q');
const patiently = { interval: 5, timeout: 20_000 };

/** Leases 1 to 3, and a function that waits until the queue has these keys. */
async function queue(...options: Parameters<typeof serve>) {
  const served = await serve(...options);
  for (const ID of [1, 2, 3]) await served.client.call('Lease/LeaseGrant', { ID, TTL: 600 });
  const keys = async (): Promise<string[]> =>
    (await served.peer.range({ prefix: 'q/' })).entries.map(({ key }) => key.slice(2));
  return { ...served, holds: (...ids: string[]) => expect.poll(keys, patiently).toEqual(ids) };
}

/** Resolves with the response or the error. */
const outcome = (client: EtcdClient, method: string, request: Message): Promise<unknown> =>
  client.call(method, request).catch((error: unknown) => error);

/** Runs `before` ahead of the next write. Resolves when that write has ended. */
function beforeNextWrite(peer: Peer, before: () => Promise<unknown>): Promise<unknown> {
  const { engine } = gatewayHostOf(peer);
  const original = engine.write.bind(engine);
  return new Promise((resolve) => {
    vi.spyOn(engine, 'write').mockImplementationOnce((...write) => {
      const written = before().then(() => original(...write));
      resolve(written.catch(() => undefined));
      return written;
    });
  });
}

describe('Lock', () => {
  it.each([
    ['memoryBytes', 400_000],
    ['streams', 16],
  ])('reserves a part of the limit %s for short calls, however many calls wait', async (limit, value) => {
    const { client } = await queue({ limits: { [limit]: value } });
    await client.call(lock, { name, lease: 1 });
    const waiters: Promise<unknown>[] = [];
    while (waiters.length < 40) {
      waiters.push(outcome(client, lock, { name, lease: 2 }));
      await client.call('Auth/AuthStatus');
    }
    expect(await Promise.race(waiters)).toMatchObject({ code: 8, details: expect.stringContaining(`limit ${limit}`) });
    await client.call(unlock, { key: 'q/1' });
    expect(await waiters[0]).toMatchObject({ key: 'q/2' });
  });

  it("grants in FIFO order, is reentrant for one lease, and waits behind a client-side recipe's key", async () => {
    const { client, holds } = await queue();
    await client.call('KV/Put', { key: 'q/recipe' });
    const granted: unknown[] = [];
    const take = async (lease: number) => granted.push(await client.call(lock, { name, lease }));
    const first = take(3);
    await holds('3', 'recipe');
    const second = take(1);
    await holds('1', '3', 'recipe');
    await client.call(unlock, { key: 'q/recipe' });
    await first;
    await take(3);
    await client.call('Lease/LeaseRevoke', { ID: 3 });
    await second;
    const at = (key: string, revision: number): Message => ({ key, header: { revision } });
    expect(granted).toMatchObject([at('q/3', 5), at('q/3', 6), at('q/1', 7)]);
  });

  it('grants a 60 s lease to a request that has none, unless the request is refused', async () => {
    const { client } = await serve();
    const tooLarge = etcdStatus(3, 'request is too large');
    for (const length of [4_090, 5_000])
      await expect(client.call(lock, { name: btoa('n'.repeat(length)) })).rejects.toMatchObject(tooLarge);
    const { key } = await client.call(lock, { name });
    const ID = Number.parseInt(key.slice(2), 16);
    expect(await client.call('Lease/LeaseTimeToLive', { ID })).toMatchObject({ grantedTTL: 60 });
    expect(await client.call('Lease/LeaseLeases')).toMatchObject({ leases: [{ ID }] });
  });

  it('keeps its place when a compaction overtakes its watch', async () => {
    const { client, peer, holds } = await queue();
    await client.call(lock, { name, lease: 1 });
    const compacted = new CoterieError('ERR_COMPACTED', { message: 'compacted', compactRevision: 4 });
    const next = (): Promise<never> => peer.delete('q/1').then(() => Promise.reject(compacted));
    const watch = vi.spyOn(gatewayHostOf(peer).engine, 'watch').mockReturnValueOnce({ next, close: vi.fn() });
    expect(await client.call(lock, { name, lease: 2 })).toMatchObject({ key: 'q/2' });
    expect(watch).toHaveBeenCalledOnce();
    await holds('2');
  });

  it('reads the queue once and opens one watch, however many calls wait', async () => {
    const { client, peer } = await queue();
    await client.call(lock, { name, lease: 1 });
    const { engine } = gatewayHostOf(peer);
    const [range, watch] = [vi.spyOn(engine, 'range'), vi.spyOn(engine, 'watch')];
    let holders = 0;
    const turns = Array.from({ length: 100 }, async () => {
      const { key } = await client.call(lock, { name });
      expect(++holders).toBe(1);
      await peer.get('anything');
      holders--;
      await client.call(unlock, { key });
    });
    await expect.poll(async () => (await peer.range({ prefix: 'q/' })).entries.length, patiently).toBe(101);
    await client.call(unlock, { key: 'q/1' });
    await Promise.all(turns);
    expect([range.mock.calls.length, watch.mock.calls.length]).toEqual([1, 1]);
  });
});

describe.each([
  [lock, 'lock/lock', 'mutex: session is expired'],
  [election('Campaign'), 'election/campaign', 'election: not leader'],
])('a waiting %s', (method, path, lost) => {
  it('fails when its lease ends, and does not let the next caller pass', async () => {
    const { client, holds } = await queue();
    await client.call(method, { name, lease: 1 });
    const second = outcome(client, method, { name, lease: 2 });
    await holds('1', '2');
    const third = outcome(client, method, { name, lease: 3 });
    await holds('1', '2', '3');
    await client.call('Lease/LeaseRevoke', { ID: 2 });
    expect(await second).toMatchObject({ code: 2, details: lost });
    await client.call('Lease/LeaseRevoke', { ID: 3 });
    expect(await third).toMatchObject({ code: 2, details: lost });
  });

  it('keeps the key that a retry has taken over when it is canceled', async () => {
    const { client, peer, holds } = await queue();
    await client.call(method, { name, lease: 1 });
    const earlier = client.stream(method).call;
    earlier.end({ name, lease: 2 });
    await holds('1', '2');
    const retry = outcome(client, method, { name, lease: 2 });
    await expect.poll(() => peer.get('q/2'), patiently).toMatchObject({ version: 2 });
    earlier.cancel();
    await client.call('KV/Put', { key: 'behind the cancellation' });
    await client.call(unlock, { key: 'q/1' });
    expect(await retry).toHaveProperty('header');
    expect(await peer.get('q/2')).toMatchObject({ createRevision: 3 });
  });

  /** Lease 1 has the lock, and lease 2 waits. */
  async function waiting() {
    const served = await queue();
    await served.client.call(method, { name, lease: 1 });
    const { call } = served.client.stream(method);
    call.end({ name, lease: 2 });
    await served.holds('1', '2');
    return { ...served, call };
  }

  it('deletes its key after a cancellation, even if the key reaches the head of the queue meanwhile', async () => {
    const { peer, holds, call } = await waiting();
    void beforeNextWrite(peer, () => peer.delete('q/1'));
    call.cancel();
    await holds();
  });

  it('repeats a removal that fails', async () => {
    const { peer, holds, call } = await waiting();
    void beforeNextWrite(peer, () => Promise.reject(new CoterieError('ERR_NO_LEADER', { message: 'no leader' })));
    call.cancel();
    await holds('1');
  });

  it.each([false, true])('keeps a key that another gateway has granted (compacted: %s)', async (compacted) => {
    const { peer, client, holds, call } = await waiting();
    const other = new EtcdClient((await serveEtcd(peer, { port: 0, open: true })).port);
    const removal = beforeNextWrite(peer, async () => {
      await peer.delete('q/1');
      if (compacted) await client.call('KV/Compact', { revision: 4 });
      await other.call(method, { name, lease: 2 });
    });
    call.cancel();
    expect(await removal).toMatchObject({ result: { succeeded: false } });
    await holds('2');
  });

  it('deletes its key if it is canceled during the write, unless a retry may already hold the key', async () => {
    const { peer, client, holds } = await queue();
    for (const lease of [1, 2]) {
      const { call } = client.stream(method);
      const written = beforeNextWrite(peer, () => {
        call.cancel();
        return client.call('KV/Range', { key: 'behind the cancellation' });
      });
      call.end({ name, lease });
      expect(await written).toMatchObject({ result: { succeeded: true } });
    }
    await holds('1');
    await client.call(method, { name, lease: 1 });
    expect(await peer.get('q/1')).toMatchObject({ version: 1 });
  });

  it('ends with Unavailable when the gateway closes', async () => {
    const { client, gateway, holds } = await queue();
    await client.call(method, { name, lease: 1 });
    const json = fetch(`${gateway.url}/v3/${path}`, { method: 'POST', body: JSON.stringify({ name, lease: 2 }) });
    await holds('1', '2');
    void gateway.close();
    expect(await (await json).json()).toMatchObject({ code: 14, message: 'etcdserver: server stopped' });
  });

  it('deletes its key and closes its watch when it is canceled', async () => {
    const { client, gateway, holds } = await queue({}, { limits: { watches: 1 } });
    await client.call(method, { name, lease: 1 });
    const abort = new AbortController();
    const body = JSON.stringify({ name, lease: 2 });
    const json = fetch(`${gateway.url}/v3/${path}`, { method: 'POST', body, signal: abort.signal });
    const grpc = client.stream(method).call;
    grpc.end({ name, lease: 3 });
    await holds('1', '2', '3');
    grpc.cancel();
    await holds('1', '2');
    abort.abort();
    await expect(json).rejects.toThrow('abort');
    await holds('1');
    expect(await client.stream().ask({ create_request: { key: 'a' } })).not.toHaveProperty('canceled');
  });
});

describe('Election', () => {
  it('resigns when a repeated campaign finds that its lease is gone', async () => {
    const { client, peer } = await serve();
    await peer.put('q/1', 'one');
    const campaign = client.call(election('Campaign'), { name, lease: 1, value: 'two' });
    await expect(campaign).rejects.toMatchObject({ details: 'etcdserver: requested lease not found' });
    expect(await peer.get('q/1')).toBeUndefined();
  });

  it("counts a leader's value against the gateway's memory", async () => {
    const { client, peer } = await serve({ limits: { memoryBytes: 1_500_000 } });
    await peer.put('q/1', 'x'.repeat(1_000_000));
    const refusal = { code: 8, details: expect.stringContaining('limit memoryBytes') };
    await expect(client.call(election('Leader'), { name })).rejects.toMatchObject(refusal);
    await expect(client.stream(election('Observe')).ask({ name })).rejects.toMatchObject({ ...refusal, code: 14 });
  });

  it('reports each leader and each proclaimed value, and refuses a former leader', async () => {
    const { client, holds } = await queue();
    await expect(client.call(election('Leader'), { name })).rejects.toMatchObject({ details: 'election: no leader' });
    const observer = client.stream(election('Observe'));
    observer.call.end({ name });
    const observed = async (): Promise<string> => (await observer.next())['kv'].value;
    const leader = { key: 'q/2', rev: 2, lease: 2 };
    expect(await client.call(election('Campaign'), { name, lease: 2, value: 'one' })).toMatchObject({ leader });
    expect(await observed()).toBe('one');
    const second = client.call(election('Campaign'), { name, lease: 1, value: 'next' });
    await holds('1', '2');
    await client.call(election('Proclaim'), { leader, value: 'two' });
    await client.call(election('Campaign'), { name, lease: 2, value: 'three' });
    expect(await client.call(election('Leader'), { name })).toMatchObject({ kv: { key: 'q/2', value: 'three' } });
    await client.call(election('Resign'), { leader });
    expect(await second).toMatchObject({ leader: { key: 'q/1', rev: 3 } });
    expect([await observed(), await observed(), await observed()]).toEqual(['two', 'three', 'next']);
    const stale = { leader: { key: 'q/1', rev: 2, lease: 1 } };
    await expect(client.call(election('Proclaim'), stale)).rejects.toMatchObject({ details: 'election: not leader' });
    await client.call(election('Resign'), stale);
    await holds('1');
  });
});

describe('accounts', () => {
  const secret = 'a secret that is long enough for a client';
  const clients = { app: { secret, roles: { 'app/': 'write', 'q/': 'read' } } } as const;

  it('need write access to the name to lock or campaign, and read access to see the leader', async () => {
    const { client, peer } = await serve({}, { clients });
    await peer.put('q/1', 'leader');
    await expect(client.call(election('Leader'), { name })).rejects.toMatchObject(etcdStatus(3, 'user name is empty'));
    await client.login('app', secret);
    const [leader, hidden] = [{ key: 'q/1', rev: 2 }, { name: btoa('hidden') }];
    const denied = etcdStatus(7, 'permission denied');
    for (const method of [lock, ...['Campaign', 'Proclaim', 'Resign'].map(election)])
      await expect(client.call(method, { name, leader })).rejects.toMatchObject(denied);
    await expect(client.call(unlock, leader)).rejects.toMatchObject(denied);
    await expect(client.call(election('Leader'), hidden)).rejects.toMatchObject(denied);
    await expect(client.stream(election('Observe')).ask(hidden)).rejects.toMatchObject(denied);
    expect(await peer.leases()).toEqual([]);
    const { id: lease } = await peer.lease({ ttlMs: 60_000 });
    await expect(client.call(lock, { name: btoa('app'), lease })).rejects.toMatchObject(denied);
    expect(await client.call(election('Leader'), { name })).toMatchObject({ kv: { value: 'leader' } });
    expect(await client.call(lock, { name: btoa('app') })).toHaveProperty('key');
  });
});
