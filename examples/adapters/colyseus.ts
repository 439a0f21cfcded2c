// A presence and a matchmaking driver for Colyseus 0.18. Each takes a handle, and never closes it.
import { createHash } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { logger, type IRoomCache, type MatchMakerDriver, type Presence, type SortOptions } from '@colyseus/core';
import { createLocks, type Kv, type Lock, type Locks } from 'coterie';

type Listener = Parameters<EventEmitter['on']>[1];

function logError(error: unknown): undefined {
  logger.error('A call to Coterie failed:', error);
}

/** Colyseus does not await many writes, but expects later reads and messages to come after them, as in Redis. */
class CallOrder {
  #written: Promise<unknown> = Promise.resolve();

  /** Return this very promise: it counts as handled, so an error that the caller ignores does not end the process. */
  write<T>(call: Promise<T>): Promise<T> {
    const settled = call.catch(logError);
    this.#written = this.#written.then(() => settled).then(() => {});
    return call;
  }

  afterWrites<T>(call: () => Promise<T>): Promise<T> {
    return this.#written.then(call);
  }
}

/**
 * Lets the `joinOrCreate` calls that found no room take turns to look again, and to create one.
 *
 * Colyseus lets the first caller create a room, and then wakes all others at once. They read that room's listing, and
 * each creates another room if it is full. A busy member often answers those reads after the room has filled up.
 *
 * Here, a caller waits for the one before it in its process. Only a caller without one takes the cluster's mutex,
 * because a commit for each would make a crowd wait several times longer. So each process creates one room at a time.
 */
class CreationTurns {
  readonly #locks: Locks<Kv>;
  /** For each room type and filter: the end of the newest turn, and a function that ends the running one. */
  readonly #queues = new Map<string, { ended?: Promise<void>; end?: () => void }>();

  constructor(kv: Kv) {
    this.#locks = createLocks(kv);
  }

  /** Resolves when it is the caller's turn. The duration keeps an `onCreate` that hangs from blocking the others. */
  begin(name: string, durationMs: number): Promise<void> {
    const queue = this.#queues.get(name) ?? {};
    this.#queues.set(name, queue);
    const admitted = queue.ended?.then(() => undefined) ?? this.#lock(name);
    const ended = admitted.then(async (lock) => {
      let timer: NodeJS.Timeout | undefined;
      await new Promise<void>((end) => {
        queue.end = end;
        timer = setTimeout(end, durationMs);
      });
      clearTimeout(timer);
      lock?.release().catch(logError);
      if (queue.ended === ended) this.#queues.delete(name);
    });
    queue.ended = ended;
    return admitted.then(() => {});
  }

  end(name: string): void {
    this.#queues.get(name)?.end?.();
  }

  /** Never rejects, because a spare room is better than a failed join. Clients choose the name, which may be long. */
  async #lock(name: string): Promise<Lock | undefined> {
    const mutex = this.#locks.mutex(`colyseus/${createHash('sha256').update(name).digest('hex')}`);
    return mutex.acquire({ timeoutMs: 15_000 }).catch(logError);
  }
}

/** A hash has a key for each field, and a set for each member. A string or a list is the field with the empty name. */
const at = (key: string, field = ''): string => `${key}\0${field}`;

/** It has no `#private` members, because each room calls it through `Object.create(presence)`. */
export class CoteriePresence implements Presence {
  private readonly kv: Kv;
  private readonly turns: CreationTurns;
  private readonly order = new CallOrder();
  private readonly listeners = new EventEmitter().setMaxListeners(0);
  private readonly subscriptions = new Map<string, { started: Promise<unknown>; ending: AbortController }>();

  constructor(kv: Kv) {
    this.kv = kv.namespace('presence/');
    this.turns = new CreationTurns(kv);
  }

  async subscribe(topic: string, listener: Listener): Promise<this> {
    this.listeners.on(topic, listener);
    const started = this.subscriptions.get(topic)?.started ?? this.open(topic);
    // Each remote call has its own reply channel, and waiting for it would take as long as the busiest member. The
    // reply arrives anyway, because a subscription takes effect before the handle's later messages.
    if (!topic.startsWith('ipc:')) await started;
    return this;
  }

  unsubscribe(topic: string, listener?: Listener): void {
    if (listener) this.listeners.off(topic, listener);
    else this.listeners.removeAllListeners(topic);
    if (this.listeners.listenerCount(topic) > 0) return;
    this.subscriptions.get(topic)?.ending.abort();
    this.subscriptions.delete(topic);
  }

  /** Never rejects, because Colyseus does not await it. */
  publish(topic: string, data: unknown = false): Promise<void> {
    const text = JSON.stringify(data);
    return this.order.afterWrites(() => this.kv.publish(topic, text)).catch(logError);
  }

  /** In a pattern, `*` matches any text. There are no other wildcards. */
  async channels(pattern = '*'): Promise<string[]> {
    const parts = pattern.split(/\*+/);
    const matcher = new RegExp(`^${parts.map((part) => part.replace(/\W/g, '\\$&')).join('.*')}$`, 's');
    const found = await this.kv.subscribers(parts[0] ? { prefix: parts[0] } : { all: true });
    return found.map(({ channel }) => channel).filter((channel) => matcher.test(channel));
  }

  async exists(key: string): Promise<boolean> {
    return (await this.hlen(key)) > 0;
  }

  get(key: string): Promise<string | null> {
    return this.hget(key, '');
  }

  set(key: string, value: string | number): Promise<unknown> {
    return this.order.write(this.kv.put(at(key), String(value)));
  }

  setex(key: string, value: string | number, seconds: number): Promise<unknown> {
    return this.order.write(this.kv.put(at(key), String(value), { ttlMs: seconds * 1000 }));
  }

  /** Unlike in Redis, a field or member that is written later does not expire. */
  expire(key: string, seconds: number): Promise<unknown> {
    const expire = (field: string) => this.kv.expire(at(key, field), { ttlMs: seconds * 1000 });
    const ofFields = this.smembers(key).then((fields) => Promise.all(fields.filter(Boolean).map(expire)));
    // A string's expiry does not wait for the list of fields, or it would overtake a later `set`.
    return this.order.write(Promise.all([expire(''), ofFields]));
  }

  del(key: string): Promise<unknown> {
    return this.order.write(this.kv.delete({ prefix: at(key) }));
  }

  incr(key: string): Promise<number> {
    return this.hincrby(key, '', 1);
  }

  decr(key: string): Promise<number> {
    return this.hincrby(key, '', -1);
  }

  sadd(key: string, member: string): Promise<boolean> {
    return this.hset(key, member, '');
  }

  srem(key: string, member: string): Promise<boolean> {
    return this.hdel(key, member);
  }

  scard(key: string): Promise<number> {
    return this.hlen(key);
  }

  async smembers(key: string): Promise<string[]> {
    return Object.keys(await this.hgetall(key));
  }

  async sismember(key: string, member: string): Promise<number> {
    return (await this.hget(key, member)) === null ? 0 : 1;
  }

  async sinter(...keys: string[]): Promise<string[]> {
    const [first = {}, ...others] = await Promise.all(keys.map((key) => this.hgetall(key)));
    return Object.keys(first).filter((member) => others.every((other) => Object.hasOwn(other, member)));
  }

  hset(key: string, field: string, value: string | number): Promise<boolean> {
    return this.order.write(this.kv.put(at(key, field), String(value), { prev: true }).then(({ prev }) => !prev));
  }

  hdel(key: string, field: string): Promise<boolean> {
    return this.order.write(this.kv.delete(at(key, field)).then(({ deleted }) => deleted > 0));
  }

  hincrby(key: string, field: string, amount: number): Promise<number> {
    return this.order.write(this.kv.add(at(key, field), amount).then(({ value }) => value));
  }

  /** Only this field expires, and not the whole hash. */
  hincrbyex(key: string, field: string, amount: number, seconds: number): Promise<number> {
    // Under this prefix, Colyseus counts the `joinOrCreate` calls that found no room. One that gets 1 goes on at once.
    if (key.startsWith('ch:')) {
      if (amount > 0) return this.turns.begin(at(key, field), seconds * 1000).then(() => 1);
      this.turns.end(at(key, field));
      return Promise.resolve(0);
    }
    const options = { ttlMs: seconds * 1000, restartTtl: true };
    return this.order.write(this.kv.add(at(key, field), amount, options).then(({ value }) => value));
  }

  async hget(key: string, field: string): Promise<string | null> {
    return (await this.order.afterWrites(() => this.kv.get(at(key, field))))?.value ?? null;
  }

  async hgetall(key: string): Promise<Record<string, string>> {
    const prefix = at(key);
    const { entries } = await this.order.afterWrites(() => this.kv.range({ prefix }));
    return Object.fromEntries(entries.map((entry) => [entry.key.slice(prefix.length), entry.value]));
  }

  async hlen(key: string): Promise<number> {
    return (await this.order.afterWrites(() => this.kv.range({ prefix: at(key) }, { countOnly: true }))).count;
  }

  async llen(key: string): Promise<number> {
    return (JSON.parse((await this.get(key)) ?? '[]') as string[]).length;
  }

  rpush(key: string, ...values: string[]): Promise<number> {
    return this.changeList(key, (list) => list.push(...values));
  }

  lpush(key: string, ...values: string[]): Promise<number> {
    return this.changeList(key, (list) => list.unshift(...values.toReversed()));
  }

  rpop(key: string): Promise<string | null> {
    return this.changeList(key, (list) => list.pop() ?? null);
  }

  lpop(key: string): Promise<string | null> {
    return this.changeList(key, (list) => list.shift() ?? null);
  }

  /** Polls every 100 ms. A timeout of 0 waits forever. */
  async brpop(...args: [...keys: string[], seconds: number]): Promise<[string, string] | null> {
    const deadline = performance.now() + ((args.at(-1) as number) * 1000 || Infinity);
    do {
      for (const key of args.slice(0, -1) as string[]) {
        const value = (await this.llen(key)) > 0 ? await this.rpop(key) : null;
        if (value !== null) return [key, value];
      }
      await sleep(100);
    } while (performance.now() < deadline);
    return null;
  }

  setMaxListeners(count: number): void {
    this.listeners.setMaxListeners(count);
  }

  shutdown(): void {
    for (const topic of this.subscriptions.keys()) this.unsubscribe(topic);
  }

  /** Never rejects, because Colyseus does not catch the errors of `subscribe`. */
  private open(topic: string): Promise<unknown> {
    const ending = new AbortController();
    const { signal } = ending;
    // A lost message ends in a timeout of Colyseus.
    const options = { signal, timeoutMs: Infinity, onGap: () => {} };
    const started = this.kv
      .subscribe(topic, ({ value }) => void this.listeners.emit(topic, JSON.parse(value)), options)
      .catch((error: unknown) => {
        if (signal.aborted) return;
        this.subscriptions.delete(topic);
        logError(error);
      });
    this.subscriptions.set(topic, { started, ending });
    return started;
  }

  /** A list is one JSON array, so keep it short. */
  private changeList<T>(key: string, change: (list: string[]) => T): Promise<T> {
    let result: T;
    const updated = this.kv.update(at(key), (text = '[]') => {
      const list = JSON.parse(text) as string[];
      result = change(list);
      return JSON.stringify(list);
    });
    return this.order.write(updated.then(() => result));
  }
}

type Conditions = Partial<IRoomCache>;

/** Stores the listing of each room in a key. Only the room's own process changes it. */
export class CoterieDriver implements MatchMakerDriver {
  readonly #kv: Kv;
  readonly #order = new CallOrder();

  constructor(kv: Kv) {
    this.#kv = kv.namespace('rooms/');
  }

  async has(roomId: string): Promise<boolean> {
    return (await this.findByIds([roomId])).size > 0;
  }

  async findByIds(roomIds: string[]): Promise<Map<string, IRoomCache>> {
    const entries = await this.#order.afterWrites(() => Promise.all(roomIds.map((roomId) => this.#kv.get(roomId))));
    return new Map(entries.flatMap((entry) => (entry ? [[entry.key, parseRoom(entry.value)]] : [])));
  }

  /** Reads all rooms, unless the conditions have a `roomId`. */
  async query(conditions: Conditions = {}, order: SortOptions = {}): Promise<IRoomCache[]> {
    const { roomId } = conditions;
    const rooms = roomId === undefined ? await this.#oldestFirst() : [...(await this.findByIds([roomId])).values()];
    return rooms
      .filter((room) => Object.entries(conditions).every(([name, value]) => fieldOf(room, name) === value))
      .sort((a, b) => compareRooms(a, b, order));
  }

  /** Resolves to undefined if no room matches, which Colyseus expects despite its type. */
  async findOne(conditions: Conditions, order?: SortOptions): Promise<IRoomCache> {
    return (await this.query(conditions, order))[0]!;
  }

  /** After a timeout, two processes may create a room with the same id. The one that gets `false` discards its own. */
  insert(room: IRoomCache): Promise<boolean> {
    return this.#order.write(this.#kv.put(room.roomId, serializeRoom(room), { ifRevision: 0 }).then(({ ok }) => ok));
  }

  update(room: IRoomCache, { $set, $inc = {} }: { $set?: Conditions; $inc?: Conditions }): Promise<boolean> {
    Object.assign(room, $set);
    for (const [name, amount] of Object.entries($inc)) {
      Object.assign(room, { [name]: Number(fieldOf(room, name)) + Number(amount) });
    }
    return this.persist(room);
  }

  persist(room: IRoomCache): Promise<boolean> {
    // A listing has no id during `onCreate`, or after its room was discarded.
    if (!room.roomId) return Promise.resolve(false);
    return this.#order.write(this.#kv.put(room.roomId, serializeRoom(room)).then(() => true));
  }

  remove(roomId: string | undefined): Promise<boolean> {
    if (!roomId) return Promise.resolve(false);
    return this.#order.write(this.#kv.delete(roomId).then(({ deleted }) => deleted > 0));
  }

  async cleanup(processId: string): Promise<void> {
    await Promise.all((await this.query({ processId })).map(({ roomId }) => this.remove(roomId)));
  }

  clear(): Promise<void> {
    return this.#order.write(this.#kv.delete({ all: true }).then(() => {}));
  }

  shutdown(): void {}

  async #oldestFirst(): Promise<IRoomCache[]> {
    const { entries } = await this.#order.afterWrites(() => this.#kv.range({ all: true }));
    return entries.toSorted((a, b) => a.createRevision - b.createRevision).map(({ value }) => parseRoom(value));
  }
}

/** JSON has no `Infinity`, which is the default of `maxClients`. So it is left out, and `parseRoom` restores it. */
function serializeRoom(room: IRoomCache): string {
  return JSON.stringify({ ...room, maxClients: room.maxClients === Infinity ? undefined : room.maxClients });
}

function parseRoom(text: string): IRoomCache {
  const { maxClients = Infinity, createdAt, ...room } = JSON.parse(text) as Partial<IRoomCache>;
  return { ...room, maxClients, createdAt: createdAt && new Date(createdAt) } as IRoomCache;
}

/** Filters and sort orders name a field of the listing, or of its metadata. */
function fieldOf(room: IRoomCache, name: string): unknown {
  const fields = (Object.hasOwn(room, name) ? room : room.metadata) as Record<string, unknown> | undefined;
  return fields?.[name];
}

function compareRooms(a: IRoomCache, b: IRoomCache, order: SortOptions): number {
  for (const [name, direction] of Object.entries(order)) {
    const sign = direction === 1 || direction === 'asc' || direction === 'ascending' ? 1 : -1;
    const first = fieldOf(a, name) as number | string;
    const second = fieldOf(b, name) as number | string;
    if (first > second) return sign;
    if (first < second) return -sign;
  }
  return 0;
}
