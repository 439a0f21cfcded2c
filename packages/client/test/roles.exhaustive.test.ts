import { freePort } from '@coterie/examples/free-ports';
import { CoterieError } from '@coterie/errors';
import { cmp, op, type Kv } from '@coterie/kv';
import { newestFeatureLevel } from '@coterie/kv/commands';
import { openPeer, type ClientAccount, type Peer, type PeerStatus } from '@coterie/peer';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { connect, type Client } from '../src/index.js';

const secret = 'the secret of the cluster itself';
const secretOf = (name: string): string => `the secret of ${name}, long enough`;
const accounts: Record<string, ClientAccount> = {
  reader: { secret: secretOf('reader'), roles: { 'in/': 'read' } },
  writer: { secret: secretOf('writer'), roles: { 'in/': 'write' } },
  admin: { secret: secretOf('admin'), roles: { 'in/': 'admin' } },
  root: { secret: secretOf('root'), roles: { '': 'admin' } },
  hooked: { secret: secretOf('hooked'), allow: ({ role, within }) => role === 'read' || within('in/') },
  blind: { secret: secretOf('blind'), allow: ({ role, within }) => role === 'write' && within('in/') },
  thrower: {
    secret: secretOf('thrower'),
    allow: () => {
      throw new Error('a fault of the hook');
    },
  },
  later: { secret: secretOf('later'), allow: (() => Promise.resolve(true)) as unknown as () => boolean },
};

let url = '';
let peer: Peer;
const clients = new Map<string, Client>();

beforeAll(async () => {
  const port = await freePort();
  url = `ws://127.0.0.1:${port}`;
  peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'roles', secret, peers: { a: url } },
    clients: accounts,
  });
  await peer.ready();
  for (const name of Object.keys(accounts))
    clients.set(name, await connect({ name, urls: [url], cluster: { id: 'roles', secret: secretOf(name) } }));
});

afterAll(async () => {
  for (const client of clients.values()) await client.close();
  await peer.close();
});

/** Whether it was allowed; anything but a refusal for want of rights is a fault of the test. */
async function allowed(call: () => Promise<unknown>): Promise<boolean> {
  try {
    await call();
    return true;
  } catch (error) {
    if (error instanceof CoterieError && error.code === 'ERR_PERMISSION') return false;
    throw error;
  }
}

async function first<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item;
  return undefined;
}

type Right = 'read' | 'write';

/** Every kind of request that touches keys, with the role that it takes. */
const requests: Readonly<Record<string, readonly [Right, (kv: Kv, prefix: string) => Promise<unknown>]>> = {
  get: ['read', (kv, p) => kv.get(`${p}k`)],
  history: ['read', (kv, p) => first(kv.history(`${p}k`))],
  'get, serializable': ['read', (kv, p) => kv.get(`${p}k`, { consistency: 'serializable' })],
  range: ['read', (kv, p) => kv.range({ prefix: p }, { limit: 3 })],
  'a count': ['read', (kv, p) => kv.range({ prefix: p }, { countOnly: true })],
  iterate: ['read', (kv, p) => first(kv.iterate({ prefix: p }))],
  watch: ['read', (kv, p) => first(kv.watch({ prefix: p }, { initial: true }))],
  'a watch of several': ['read', (kv, p) => first(kv.watch({ anyOf: ['in/k', `${p}k`] }, { initial: true }))],
  put: ['write', (kv, p) => kv.put(`${p}k`, 'v')],
  'put with ttl': ['write', (kv, p) => kv.put(`${p}t`, 'v', { ttlMs: 60_000 })],
  'put if absent': ['write', (kv, p) => kv.put(`${p}k`, 'v', { ifRevision: 0 })],
  add: ['write', (kv, p) => kv.add(`${p}n`, 1)],
  'add with restartTtl': ['write', (kv, p) => kv.add(`${p}n`, 1, { ttlMs: 60_000, restartTtl: true })],
  delete: ['write', (kv, p) => kv.delete(`${p}gone`)],
  'delete a range': ['write', (kv, p) => kv.delete({ prefix: `${p}gone/` })],
  'txn that reads': ['read', (kv, p) => kv.txn({ success: [op.get(`${p}k`)] })],
  'txn that compares': ['read', (kv, p) => kv.txn({ compare: [cmp.version(`${p}k`, '==', 99)], success: [] })],
  'txn that writes': ['write', (kv, p) => kv.txn({ success: [op.put(`${p}k`, 'v')] })],
  'txn that deletes': ['write', (kv, p) => kv.txn({ success: [op.delete(`${p}gone`)] })],
  'txn that would write': [
    'write',
    (kv, p) => kv.txn({ compare: [cmp.version('in/k', '==', 99)], success: [op.put(`${p}k`, 'v')] }),
  ],
  'nested txn that writes': [
    'write',
    (kv, p) => kv.txn({ success: [op.get('in/k'), op.txn({ success: [op.txn({ success: [op.add(`${p}n`, 1)] })] })] }),
  ],
  'nested txn that reads': ['read', (kv, p) => kv.txn({ failure: [op.txn({ success: [op.range({ prefix: p })] })] })],
};

const roles: Readonly<Record<string, (right: Right, inside: boolean) => boolean>> = {
  reader: (right, inside) => right === 'read' && inside,
  writer: (_, inside) => inside,
  admin: (_, inside) => inside,
  root: () => true,
  hooked: (right, inside) => right === 'read' || inside,
  thrower: () => false,
  later: () => false,
};

describe("a client's permissions on keys", () => {
  for (const [name, may] of Object.entries(roles)) {
    it(`as ${name}`, async () => {
      const kv = clients.get(name)!;
      for (const [what, [right, request]] of Object.entries(requests)) {
        for (const prefix of ['in/', 'out/', 'i']) {
          const inside = prefix === 'in/';
          // Some requests touch a key inside as well; who may do nothing is refused for that one.
          expect(await allowed(() => request(kv, prefix)), `${what} in ${prefix}`).toBe(may(right, inside));
        }
      }
    });
  }
});

describe('leases', () => {
  it('can be revoked or given keys only by a client that may write all their keys', async () => {
    const writer = clients.get('writer')!;
    const foreign = await peer.lease({ ttlMs: 60_000 });
    await peer.put('out/tied', 'v', { lease: foreign });
    expect(await allowed(() => writer.put('in/tied', 'v', { lease: foreign.id }))).toBe(false);
    expect(await allowed(() => writer.txn({ success: [op.put('in/tied', 'v', { lease: foreign.id })] }))).toBe(false);
    expect(await allowed(() => writer.attachLease(foreign.id))).toBe(false);
    expect(await allowed(() => writer.attachLease(foreign.id, { keepAlive: true }))).toBe(false);
    expect((await peer.get('out/tied'))?.value).toBe('v');

    const own = await writer.lease({ ttlMs: 60_000 });
    await writer.put('in/tied', 'v', { lease: own });
    await own.renew();
    expect(await own.keys()).toEqual(['in/tied']);
    await own.revoke();
    expect(await peer.get('in/tied')).toBeUndefined();
    expect(await allowed(() => clients.get('reader')!.lease({ ttlMs: 60_000 }))).toBe(false);
    expect(await allowed(() => writer.leases())).toBe(false);
    expect(await allowed(() => clients.get('root')!.leases())).toBe(true);
    await foreign.revoke();
  });

  it('without keys cannot be used by guessing their ids, and clients get random ids', async () => {
    const writer = clients.get('writer')!;
    const [ofPeer, ofRoot] = [await peer.lease({ ttlMs: 60_000 }), await clients.get('root')!.lease({ ttlMs: 60_000 })];
    expect(await allowed(() => writer.put('in/tied', 'v', { lease: ofPeer.id }))).toBe(false);
    expect(await allowed(() => writer.attachLease(ofPeer.id))).toBe(false);
    // Those of clients are drawn: far from each other, and from those that the store counts up.
    expect(ofRoot.id).toBeGreaterThan(2 ** 40);
    const other = await clients.get('root')!.lease({ ttlMs: 60_000 });
    expect(Math.abs(other.id - ofRoot.id)).toBeGreaterThan(1_000);
    await Promise.all([ofPeer, ofRoot, other].map((lease) => lease.revoke()));
  });

  it('of members are refused with the same message whether or not they have keys', async () => {
    const empty = await peer.lease({ ttlMs: 60_000 });
    const tied = await peer.lease({ ttlMs: 60_000 });
    await peer.put('out/secret-name', 'v', { lease: tied.id });
    const reader = clients.get('reader')!;
    const writer = clients.get('writer')!;
    const calls: readonly ((id: number) => Promise<unknown>)[] = [
      (id) => reader.attachLease(id, { keepAlive: false }),
      (id) => writer.attachLease(id, { keepAlive: false }),
      (id) => writer.put('in/x', 'v', { lease: id }),
      (id) => writer.txn({ success: [op.txn({ success: [op.put('in/x', 'v', { lease: id })] })] }),
    ];
    for (const call of calls) {
      const said = await Promise.all(
        [empty.id, tied.id].map((id) =>
          call(id).then(
            () => 'done',
            (error: unknown) => String(error).replaceAll(String(id), 'ID'),
          ),
        ),
      );
      expect(said[0]).toMatch(/may not (read|write) lease ID/);
      expect(said[1]).toBe(said[0]);
    }
    await Promise.all([empty.revoke(), tied.revoke()]);
  });

  it('cannot be used by another client that knows their id, and choosing an id needs full access', async () => {
    const owner = clients.get('writer')!;
    const other = clients.get('admin')!;
    const { id } = await owner.lease({ ttlMs: 60_000 });
    const tries: Readonly<Record<string, () => Promise<unknown>>> = {
      tied: () => other.put('in/x', 'v', { lease: id }),
      attached: () => other.attachLease(id, { keepAlive: true }),
      chosen: () => other.lease({ id: 777, ttlMs: 60_000 }),
    };
    for (const [name, call] of Object.entries(tries)) expect(await allowed(call), name).toBe(false);
    // Another process of the same client may.
    const again = await owner.attachLease(id, { keepAlive: false });
    await again.revoke();
    for (const name of ['reader', 'thrower', 'later'])
      expect(await allowed(() => clients.get(name)!.lease({ ttlMs: 60_000 })), name).toBe(false);
    const chosen = await clients.get('root')!.lease({ id: 777, ttlMs: 60_000 });
    await chosen.revoke();
  });

  it.each(['writer', 'blind'])('list only the keys within the prefixes of the client %s', async (name) => {
    const lease = await clients.get(name)!.lease({ ttlMs: 60_000 });
    for (const key of ['in/listed', 'out/hidden']) await peer.put(key, 'v', { lease: lease.id });
    expect(await lease.keys()).toEqual(['in/listed']);
    const whole = await clients.get('root')!.attachLease(lease.id);
    expect(await whole.keys()).toEqual(['in/listed', 'out/hidden']);
    await whole.revoke();
  });

  it('can be renewed by their owner even if a peer attached keys that the owner may not write', async () => {
    const own = await clients.get('writer')!.lease({ ttlMs: 60_000 });
    const other = await clients.get('writer')!.lease({ ttlMs: 60_000 });
    await peer.put('out/tied', 'v', { lease: own.id });
    await Promise.all([own.renew(), other.renew()]);
    expect([own.held, other.held]).toEqual([true, true]);
    expect(await allowed(() => own.revoke())).toBe(false);
    await peer.delete('out/tied');
    await Promise.all([own.revoke(), other.revoke()]);
  });
});

describe("another client's lease", () => {
  it('can be renewed only with write access to all its keys, and a refusal fails no other renewal', async () => {
    const [reader, root, writer] = ['reader', 'root', 'writer'].map((name) => clients.get(name)!);
    const lock = await root!.lease({ ttlMs: 60_000 });
    await root!.put('in/lock', 'v', { lease: lock });
    const seen = await reader!.attachLease(lock.id, { keepAlive: false });
    await expect(seen.renew()).rejects.toMatchObject({ code: 'ERR_PERMISSION' });

    const kept = await writer!.attachLease(lock.id);
    const own = await writer!.lease({ ttlMs: 4_000 });
    await kept.renew();
    await root!.put('out/lock', 'v', { lease: lock });
    await expect(kept.renew()).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
    // Only a renewal moves the end of a lease that is still held.
    const endMs = (): number => performance.now() + own.remainingMs();
    const before = endMs();
    await expect.poll(endMs, { timeout: 20_000 }).toBeGreaterThan(before + 1_000);
    expect(own.held).toBe(true);
    await Promise.all([own.revoke(), lock.revoke()]);
  });
});

describe('leases that a client keeps alive through attachLease', () => {
  it('end at once when they are revoked or their renewal is denied, without affecting its own leases', async () => {
    const [root, writer] = ['root', 'writer'].map((name) => clients.get(name)!);
    const [ended, taken] = await Promise.all([root!.lease({ ttlMs: 3_000 }), root!.lease({ ttlMs: 3_000 })]);
    const own = await writer!.lease({ ttlMs: 3_000 });
    await Promise.all([ended, taken].map((lease, at) => root!.put(`in/shared/${at}`, 'v', { lease })));
    const shared = await Promise.all([ended, taken].map(({ id }) => writer!.attachLease(id, { keepAlive: true })));
    await Promise.all([ended.revoke(), root!.put('out/shared', 'v', { lease: taken })]);
    await expect(shared[0]!.renew()).rejects.toMatchObject({ code: 'ERR_LEASE_NOT_FOUND' });
    await shared[0]!.close();
    await vi.waitFor(() => expect(shared[1]!.held).toBe(false), { timeout: 20_000 });
    expect(String(shared[1]!.signal.reason)).not.toContain('not renewed in time');
    expect(own.held).toBe(true);
    await Promise.all([own.revoke(), taken.revoke()]);
  });

  it('are not confused with later leases that have the same id', async () => {
    const [root, writer] = ['root', 'writer'].map((name) => clients.get(name)!);
    const first = await root!.lease({ id: 78, ttlMs: 20_000 });
    await root!.put('in/first', 'v', { lease: first });
    const shared = await writer!.attachLease(78, { keepAlive: true });
    await first.revoke();
    const second = await root!.lease({ id: 78, ttlMs: 20_000 });
    await root!.put('out/second', 'v', { lease: second });
    await expect(shared.renew()).rejects.toMatchObject({ code: 'ERR_LEASE_NOT_FOUND' });
    await shared.close();
    await second.revoke();
  });

  it("do not stop close() from revoking the client's other leases if one revocation is denied", async () => {
    const client = await connect({ name: 'writer', urls: [url], cluster: { id: 'roles', secret: secretOf('writer') } });
    const leases = await Promise.all(Array.from({ length: 300 }, () => client.lease({ ttlMs: 60_000 })));
    await Promise.all(leases.map((lease, at) => client.put(`in/closing/${at}`, 'v', { lease })));
    await peer.put('out/closing', 'v', { lease: leases[0]!.id });
    await client.close();
    expect((await peer.range({ prefix: 'in/closing/' })).entries).toHaveLength(1);
    await (await peer.attachLease(leases[0]!.id)).revoke();
  });
});

describe("a client's revoke that races with a peer attaching a key to the lease", () => {
  it('never deletes a key that the client may not write', async () => {
    const writer = clients.get('writer')!;
    await vi.waitFor(() => expect(peer.status().featureLevel).toBe(newestFeatureLevel), { timeout: 20_000 });
    for (let round = 0; round < 100; round++) {
      const own = await writer.lease({ ttlMs: 60_000 });
      await writer.put('in/tied', 'v', { lease: own });
      const tying = peer.put('out/tied', 'v', { lease: own.id }).then(
        () => true,
        () => false,
      );
      await allowed(() => own.revoke());
      if (await tying) expect(await peer.get('out/tied')).toBeDefined();
      await Promise.all([peer.delete('out/tied'), peer.delete('in/tied')]);
    }
  });
});

describe('an allow hook that grants write but not read access', () => {
  it('refuses writes whose result would reveal a stored value', async () => {
    const blind = clients.get('blind')!;
    await peer.put('in/secret', '41');
    expect(await allowed(() => blind.put('in/new', 'v'))).toBe(true);
    expect(await allowed(() => blind.delete('in/new'))).toBe(true);
    const calls: Readonly<Record<string, () => Promise<unknown>>> = {
      prev: () => blind.put('in/secret', 'v', { prev: true }),
      ifRevision: () => blind.put('in/secret', 'v', { ifRevision: 999 }),
      deleted: () => blind.delete('in/secret', { prev: true }),
      add: () => blind.add('in/secret', 0),
      nested: () => blind.txn({ success: [op.put('in/secret', 'v', { prev: true })] }),
    };
    for (const [name, call] of Object.entries(calls)) expect(await allowed(call), name).toBe(false);
    expect((await peer.get('in/secret'))?.value).toBe('41');
  });
});

describe('the status', () => {
  it('lists only the quotas of prefixes that the client may read', async () => {
    await peer.quotas.set({ prefix: 'out/acme', bytes: 1_000_000 });
    const prefixesOf = async (name: string): Promise<readonly string[]> => {
      const { quotas } = (await clients.get(name)!.status()) as unknown as PeerStatus;
      return quotas.map(({ prefix }) => prefix);
    };
    // A status may be one heartbeat old.
    await vi.waitFor(async () => expect(await prefixesOf('root')).toContain('out/acme'), { timeout: 20_000 });
    expect(await prefixesOf('reader')).toEqual([]);
  });

  it('rejects instead of throwing if its options are invalid', async () => {
    await expect(clients.get('root')!.status({ timeoutMs: -1 })).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
    });
  });
});

describe('compaction', () => {
  it('requires the admin role on all keys', async () => {
    const { revision } = await peer.put('in/k', 'w');
    for (const name of ['reader', 'writer', 'admin', 'hooked'])
      expect(await allowed(() => clients.get(name)!.compact(revision - 1)), name).toBe(false);
    expect(await allowed(() => clients.get('root')!.compact(revision - 1))).toBe(true);
  });
});

describe('a refusal', () => {
  it("names the client, the key and the client's roles, and does not affect the next write", async () => {
    const writer = clients.get('writer')!;
    const [refused, done] = await Promise.allSettled([writer.put('out/k', 'v'), writer.put('in/after', 'v')]);
    expect(done.status).toBe('fulfilled');
    expect(refused).toMatchObject({
      reason: {
        code: 'ERR_PERMISSION',
        outcome: 'not-applied',
        message: "the client 'writer' may not write the key 'out/k': it has write on 'in/'",
      },
    });
  });

  const refusals: readonly [string, { name?: string; id: string; secret?: string }, string, RegExp][] = [
    ['a wrong secret', { name: 'writer', id: 'roles', secret: secretOf('reader') }, 'ERR_UNAUTHENTICATED', /secret/],
    ['an unknown name', { name: 'nobody', id: 'roles', secret }, 'ERR_UNAUTHENTICATED', /nobody/],
    ['no secret', { id: 'roles' }, 'ERR_UNAUTHENTICATED', /secret/],
    [
      'the secret of a client, without its name',
      { id: 'roles', secret: secretOf('root') },
      'ERR_UNAUTHENTICATED',
      /secret/,
    ],
    ['another cluster', { id: 'other', secret }, 'ERR_INVALID_ARGUMENT', /cluster\.id.*other/],
  ];
  it.each(refusals)('of %s names the cause', async (_, { id, secret: given, ...rest }, code, message) => {
    const options = { ...rest, urls: [url], cluster: { id, secret: given } };
    await expect(connect(options)).rejects.toMatchObject({ code, message: expect.stringMatching(message) as string });
  });
});
