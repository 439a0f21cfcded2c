import { Writable } from 'node:stream';
import { beforeAll, describe, expect, it } from 'vitest';
import { createLocks, op, openPeer } from '../src/index.js';
import type { CoterieError, Kv, Lease, Peer } from '../src/index.js';

/** A valid value for every option of any call. */
const values: Readonly<Record<string, unknown>> = {
  ...{ signal: new AbortController().signal, timeoutMs: 30_000, consistency: 'serializable', revision: 1 },
  ...{ minRevision: 1, limit: 1, reverse: true, keysOnly: true, countOnly: true, lease: 'keep', ttlMs: 600_000 },
  ...{ prev: true, ifRevision: 0, min: 0, max: 100, maxAttempts: 1, physical: true, to: 'a', id: 7, keepAlive: false },
  ...{ fromRevision: 1, only: 'put', initial: true, progress: true, overflow: 'error' },
};
const rows = { prefix: 'rows/' };
const key = 'rows/1';

let peer: Peer;
let fenced: Kv;

async function open(): Promise<() => Promise<void>> {
  peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'options', solo: true }, logger: false });
  fenced = (await createLocks(peer, { ttlMs: 600_000 }).mutex('m').acquire()).kv as Kv;
  return () => peer.close();
}

type Call = (opts: never, kv: Kv) => Promise<unknown>;

async function first(items: AsyncIterable<unknown>): Promise<unknown> {
  for await (const item of items) return item;
  return undefined;
}

const lease = (): Promise<Lease> => peer.lease({ ttlMs: 600_000, keepAlive: false });
const withTtl = (opts: { ttlMs?: number }) => ({ ...opts, ttlMs: opts.ttlMs ?? 600_000 });

/** Runs an operation. The fenced view's is bound to a view, and the peer's is not. */
function operation(name: keyof typeof op, ...args: unknown[]): Call {
  return (opts, kv) => {
    const ops = kv === peer || name === 'txn' ? op : (kv.op as unknown as typeof op);
    return kv.txn({ success: [Reflect.apply(ops[name], ops, [...args, opts])] });
  };
}

/** The calls that change or discard data. */
const writes: Readonly<Record<string, Call>> = {
  put: (opts, kv) => kv.put(key, '2', opts),
  delete: (opts, kv) => kv.delete(key, opts),
  'delete of a range': (opts, kv) => kv.delete(rows, opts),
  add: (opts, kv) => kv.add(key, 1, opts),
  update: (opts, kv) => kv.update(key, () => '2', opts),
  expire: (opts, kv) => kv.expire(key, withTtl(opts)),
  txn: (opts, kv) => kv.txn({ success: [op.put(key, '2')] }, opts),
  compact: async (opts, kv) => kv.compact((await kv.range(rows)).revision, opts),
  'lease.revoke': async (opts) => (await lease()).revoke(opts),
  'op.put': operation('put', key, '2'),
  'op.delete': operation('delete', key),
  'op.delete of a range': operation('delete', rows),
  'op.add': operation('add', key, 1),
  'op.txn': operation('txn', { success: [op.put(key, '2')] }),
};

const calls: Readonly<Record<string, Call>> = {
  ...writes,
  get: (opts, kv) => kv.get(key, opts),
  getMany: (opts, kv) => kv.getMany([key], opts),
  ttl: (opts, kv) => kv.ttl(key, opts),
  range: (opts, kv) => kv.range(rows, opts),
  iterate: (opts, kv) => first(kv.iterate(rows, opts)),
  history: (opts) => first(peer.history(key, opts)),
  watch: (opts: { initial?: boolean }, kv) => first(kv.watch(key, { ...opts, initial: opts.initial ?? true })),
  lease: (opts, kv) => kv.lease(withTtl(opts)),
  attachLease: async (opts, kv) => kv.attachLease((await lease()).id, opts),
  leases: (opts, kv) => kv.leases(opts),
  'lease.renew': async (opts) => (await lease()).renew(opts),
  'lease.keys': async (opts) => (await lease()).keys(opts),
  publish: (opts) => peer.publish(key, '2', opts),
  subscribe: async (opts) => (await peer.subscribe(key, () => undefined, opts)).close(),
  subscribers: (opts) => peer.subscribers(key, opts),
  'op.get': operation('get', key),
  'op.range': operation('range', rows),
  backup: (opts) => peer.backup(new Writable({ write: (_chunk, _encoding, done) => done() }), opts),
  statusChanges: (opts) => first(peer.statusChanges(opts)),
  transferLeadership: (opts: { to?: string }) => peer.transferLeadership({ ...opts, to: opts.to ?? 'a' }),
  'a management call': (opts) => peer.members.list(opts),
};

/** Returns the message if the call is refused, and checks that it then wrote nothing. */
async function refusal(call: Call, kv: Kv, opts: object): Promise<string | undefined> {
  const { revision } = await peer.put(key, '1');
  try {
    await call(opts as never, kv);
    return undefined;
  } catch (error) {
    expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
    expect((await peer.range(rows)).revision).toBe(revision);
    return (error as CoterieError).message;
  }
}

/** A call that uses an option rejects a value of the wrong type. What each option does has tests of its own. */
async function treatment(name: string, kv: Kv, option: string): Promise<string> {
  const call = calls[name]!;
  const wrongType = await refusal(call, kv, { [option]: [] });
  const used = wrongType?.includes(`${option} must`) === true;
  const refused = !used && (await refusal(call, kv, { [option]: values[option] }))?.includes(option) === true;
  return used ? 'used' : refused ? 'refused' : 'ignored';
}

describe('a peer and a fenced view', () => {
  beforeAll(() => open());

  describe.each(Object.keys(calls))('the options of %s', (name) => {
    it('may be undefined', async () => {
      const opts = Object.fromEntries(Object.keys(values).map((option) => [option, undefined]));
      for (const kv of [fenced, peer]) expect(await refusal(calls[name]!, kv, opts)).toBeUndefined();
    });

    it('are used or refused, and those of other calls may be null', async () => {
      const nulls: Record<string, null> = name === 'iterate' ? { limit: null } : {};
      for (const option of Object.keys(values)) {
        const found = await treatment(name, fenced, option);
        expect.soft(found, option).not.toBe('ignored');
        expect.soft(await treatment(name, peer, option), option).toBe(found);
        if (found !== 'used') nulls[option] = null;
      }
      if (name === 'delete of a range') delete nulls['ifRevision'];
      for (const kv of [fenced, peer]) expect(await refusal(calls[name]!, kv, nulls)).toBeUndefined();
    });

    it('must not be misspelt', async () => {
      for (const kv of [fenced, peer])
        expect(await refusal(calls[name]!, kv, { ifRevison: 0 })).toContain('ifRevison is not an option');
    });

    it('are suggested for a name without its unit, if the call takes them', async () => {
      for (const option of ['ttlMs', 'timeoutMs']) {
        const takes = (await treatment(name, peer, option)) === 'used';
        const message = await refusal(calls[name]!, peer, { [option.slice(0, -2)]: 1 });
        expect(message?.includes(`did you mean ${option}, in milliseconds?`), option).toBe(takes);
      }
    });
  });

  it('covers every call of a view and every operation', () => {
    const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(peer.namespace('n')));
    const others = [...methods, ...Object.keys(op).map((name) => `op.${name}`)].filter(
      (name) => !Object.hasOwn(calls, name),
    );
    expect(others.sort()).toEqual(['cmp', 'constructor', 'namespace', 'onClose', 'op', 'withEncoding']);
  });

  it('accepts op.get and op.txn as callbacks of map', async () => {
    expect((await peer.txn({ success: [{ success: [key].map(op.get) }].map(op.txn) })).succeeded).toBe(true);
  });
});
