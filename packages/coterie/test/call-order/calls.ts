// The calls of a batch, each with what it does to a model of three counters.
import type { SeededRandom } from '@coterie/raft/testing';
import { clear, type CallOptions, type Kv, type Lease } from '../../src/index.js';

export const keys = ['a', 'b', 'c'];
const hourMs = 3_600_000;

export interface Stored {
  readonly value: number;
  /** The TTL. No key expires during a test. */
  readonly hours: number;
}
export type State = Map<string, Stored>;

/** A view of the batch's keys, and its encoding of keys and values. */
export interface View {
  readonly kv: Kv<unknown, unknown>;
  /** It is revoked right after the batch's last call. */
  readonly lease: Lease;
  key(name: string): unknown;
  value(n: number): unknown;
}

export interface Answer {
  readonly result: unknown;
  /** Set by a call of one request that has certainly created a revision. */
  readonly revision?: number;
  /** How often an update has called its function. */
  readonly attempts?: number;
}

export interface Write {
  readonly written: readonly string[];
  send(view: View, opts: CallOptions): Promise<Answer>;
  /** Changes the state, and returns the expected result. */
  apply(state: State): unknown;
  /** Whether this result comes from a read alone. */
  onlyRead?(result: unknown): boolean;
}

export interface Read {
  readonly shown: readonly string[];
  readonly field: keyof Stored;
  /** The result has one element for each shown key. */
  send(view: View, opts: CallOptions): Promise<Answer>;
}

type Make<T> = (key: string, random: SeededRandom) => T;

export const inHours = (ms: number | undefined): number | undefined => ms && Math.round(ms / hourMs);
export const numberIn = (entry: { value: unknown } | undefined): number | undefined => entry && Number(entry.value);
const ttlOf = (hours: number | undefined) => (hours === undefined ? {} : { ttlMs: hours * hourMs });

export const singleWrites = {
  put(key, random) {
    const value = 1 + random.nextInt(99);
    const hours = random.pick([undefined, 1, 2]);
    return {
      written: [key],
      async send(view, opts) {
        const { revision } = await view.kv.put(view.key(key), view.value(value), { ...opts, ...ttlOf(hours) });
        return { result: undefined, revision };
      },
      apply: (state) => void state.set(key, { value, hours: hours ?? Infinity }),
    };
  },
  add(key, random) {
    const n = 1 + random.nextInt(99);
    return {
      written: [key],
      async send(view, opts) {
        const { value, revision } = await view.kv.add(view.key(key), n, opts);
        return { result: value, revision };
      },
      apply(state) {
        const { value = 0, hours = Infinity } = state.get(key) ?? {};
        state.set(key, { value: value + n, hours });
        return value + n;
      },
    };
  },
  delete: (key) => ({
    written: [key],
    send: async (view, opts) => ({ result: (await view.kv.delete(view.key(key), opts)).deleted }),
    apply: (state) => Number(state.delete(key)),
  }),
  clear: () => ({
    written: ['a', 'b'],
    async send(view, opts) {
      const { deleted } = await clear(view.kv, { gte: view.key('a'), lte: view.key('b') }, opts);
      return { result: deleted };
    },
    apply: (state) => Number(state.delete('a')) + Number(state.delete('b')),
  }),
  txn(key, random) {
    const value = 1 + random.nextInt(99);
    const compared = random.pick([...keys.map((each) => [each]), ['b', 'c']]);
    const deleted = random.pick(keys);
    return {
      written: [deleted, key],
      async send(view, opts) {
        const { kv } = view;
        const [gte, lte] = compared.map((each) => view.key(each));
        const compare = [kv.cmp.version(lte === undefined ? gte : { gte, lte }, '==', 0)];
        const [success, failure] = [[kv.op.delete(view.key(deleted))], [kv.op.put(view.key(key), view.value(value))]];
        return { result: (await kv.txn({ compare, success, failure }, opts)).succeeded };
      },
      apply(state) {
        const areMissing = compared.every((each) => !state.has(each));
        if (areMissing) state.delete(deleted);
        else state.set(key, { value, hours: Infinity });
        return areMissing;
      },
    };
  },
  /** It fails if the revocation overtakes it. The leased key is outside the model, which so needs no leases. */
  getAndLease: (key) => ({
    written: [],
    async send(view, opts) {
      const { kv, lease } = view;
      const success = [kv.op.get(view.key(key)), kv.op.put(view.key('leased'), view.value(1), { lease })] as const;
      const { results, revision } = await kv.txn({ success }, opts);
      return { result: numberIn(results[0]), revision };
    },
    apply: (state) => state.get(key)?.value,
  }),
} satisfies Record<string, Make<Write>>;

export const readingWrites = {
  update(key, random) {
    const n = 1 + random.nextInt(99);
    const hours = random.pick([undefined, undefined, 1, Infinity]);
    const next = (old = 0): number | undefined => (old % 5 === 1 ? undefined : ((old * 3) % 1000) + n);
    return {
      written: [key],
      async send(view, opts) {
        let attempts = 0;
        const fn = (_: unknown, entry: { value: unknown } | undefined): unknown => {
          attempts++;
          const value = next(numberIn(entry));
          return value && view.value(value);
        };
        const { changed, value } = await view.kv.update(view.key(key), fn, { ...opts, ...ttlOf(hours) });
        return { result: `${changed ? 'wrote' : 'left'} ${Number(value)}`, attempts };
      },
      apply(state) {
        const old = state.get(key);
        const value = next(old?.value);
        if (value === undefined) return `left ${old!.value}`;
        state.set(key, { value, hours: hours ?? old?.hours ?? Infinity });
        return `wrote ${value}`;
      },
      onlyRead: (result) => String(result).startsWith('left'),
    };
  },
  expire(key, random) {
    const hours = random.pick([Infinity, 1, 1, 2]);
    return {
      written: [key],
      send: async (view, opts) => ({ result: await view.kv.expire(view.key(key), { ...opts, ttlMs: hours * hourMs }) }),
      apply(state) {
        const old = state.get(key);
        if (old !== undefined) state.set(key, { value: old.value, hours });
        return old !== undefined;
      },
      onlyRead: (result) => result === false,
    };
  },
} satisfies Record<string, Make<Write>>;

export const reads = {
  get: (key) => ({
    shown: [key],
    field: 'value',
    send: async (view, opts) => ({ result: [numberIn(await view.kv.get(view.key(key), opts))] }),
  }),
  getMany: () => ({
    shown: keys,
    field: 'value',
    async send(view, opts) {
      const encoded = keys.map((key) => view.key(key));
      return { result: (await view.kv.getMany(encoded, opts)).map(numberIn) };
    },
  }),
  range: () => ({
    shown: keys,
    field: 'value',
    async send(view, opts) {
      const { entries } = await view.kv.range({ all: true }, opts);
      const entryOf = (name: string) => entries.find(({ key }) => Buffer.from(key as string).toString() === name);
      return { result: keys.map((name) => numberIn(entryOf(name))) };
    },
  }),
  ttl: (key) => ({
    shown: [key],
    field: 'hours',
    send: async (view, opts) => ({ result: [inHours(await view.kv.ttl(view.key(key), opts))] }),
  }),
} satisfies Record<string, Make<Read>>;
