import type * as etcd from 'etcd3';
import { until } from '@coterie/test-support/programs';
import type { Answer, QueueClient } from './queue-client.js';
import type { Requests } from './requests.js';

/** Adds a request and its response to the transcript. */
export type Recorder = (name: string, request: object, response: object) => void;

/** `a/1` and `a/2` are also keys of the other requests. Together there are no more than 12 keys. */
const places = [
  ...['1', '2', '3', '1', '2', '3'].map((lease) => ({ name: 'a', lease })),
  { name: 'b', lease: '1' },
  { name: 'a', lease: '99' },
  { name: '', lease: '-5' },
].map(({ name, lease }) => ({
  name: Buffer.from(name),
  lease,
  key: Buffer.from(`${name}/${Number(lease).toString(16)}`),
}));
const values = ['', 'x', '1'].map((text) => Buffer.from(text));
const rangeOf = (name: Buffer) => ({
  key: Buffer.from(`${name.toString()}/`),
  range_end: Buffer.from(`${name.toString()}0`),
});

/** The Lock and Election calls of a program. A call that waits is finished within its step. */
export class QueueSteps {
  readonly #etcd: etcd.Etcd3;
  readonly #client: QueueClient;
  readonly #make: Requests;
  readonly #record: Recorder;

  constructor(client: etcd.Etcd3, queues: QueueClient, make: Requests, record: Recorder) {
    this.#etcd = client;
    this.#client = queues;
    this.#make = make;
    this.#record = record;
  }

  /** A Lock or a Campaign. If it must wait, it is canceled, or the older keys are removed in a random order. */
  async enter(): Promise<void> {
    const make = this.#make;
    const { name, lease, key } = make.pick(places);
    const [method, request] = make.chance(0.5)
      ? ['Lock', { name, lease }]
      : ['Campaign', { name, lease, value: make.pick(values) }];
    if (lease.length === 1 && make.chance(0.8))
      await this.#etcd.leaseClient.leaseGrant({ ID: lease, TTL: 600 }).catch(() => undefined);
    const queue = await this.#queue(name);
    const own = queue.find((kv) => kv.key.equals(key));
    const others = queue.filter((kv) => kv !== own);
    // Repeating a call on any other key is an intended difference: Coterie writes the key again.
    const repeats = own !== undefined && (await this.#wasAlone(name, own.create_revision));
    if (own !== undefined && !repeats) await this.#call('Unlock', { key });
    if (others.length === 0 || repeats) {
      await this.#call(method, request);
      // A repeated Campaign writes its new value after the revision in its header, so ask for the current one.
      if (repeats) await this.#queue(name);
      return;
    }
    const { answer, cancel } = this.#client.start(method, request);
    let answered = false;
    void answer.then(() => (answered = true));
    const isQueued = async (): Promise<boolean> => (await this.#etcd.kv.range({ key })).kvs.length > 0;
    await until('the key of a waiting call', async () => answered || (await isQueued()));
    if (!(await isQueued())) {
      this.#record(method, request, await answer);
      return;
    }
    if (make.chance(0.4)) {
      await this.#queue(name);
      cancel();
      await until('a canceled call to delete its key', async () => !(await isQueued()));
    } else {
      while (others.length > 0) {
        this.#record('waiting', request, { answered });
        await this.#call('Unlock', { key: others.splice(make.below(others.length), 1)[0]!.key });
      }
    }
    this.#record(method, request, await answer);
    await this.#queue(name);
  }

  /** A Proclaim or a Resign, usually with the revision of an existing key. */
  async act(): Promise<void> {
    const make = this.#make;
    const place = make.pick(places);
    const queue = await this.#queue(place.name);
    const kv = queue.length > 0 && make.chance(0.8) ? make.pick(queue) : undefined;
    const rev = kv !== undefined && make.chance(0.8) ? kv.create_revision : make.revision();
    const key = make.chance(0.03) ? Buffer.alloc(0) : (kv ?? place).key;
    const request = make.chance(0.03) ? {} : { leader: { ...place, key, rev } };
    if (make.chance(0.6)) await this.#call('Proclaim', { ...request, value: make.pick(values) });
    else await this.#call('Resign', request);
  }

  unlock(): Promise<void> {
    return this.#call('Unlock', this.#make.chance(0.1) ? {} : { key: this.#make.pick(places).key });
  }

  /** Asks for the leader. If there is one, observes it, a change of its value, and its successor. */
  async observe(): Promise<void> {
    const { name } = this.#make.pick(places);
    await this.#call('Leader', { name });
    const [leader, successor] = await this.#queue(name);
    if (leader === undefined) return;
    const stream = this.#client.observe({ name });
    const responses = stream[Symbol.asyncIterator]() as AsyncIterator<Answer, Answer>;
    const next = async (): Promise<void> => this.#record('Observe', { name }, (await responses.next()).value);
    try {
      await next();
      await this.#etcd.kv.put({ key: leader.key, value: this.#make.pick(values) });
      await next();
      await this.#call('Unlock', { key: leader.key });
      if (successor !== undefined) await next();
    } finally {
      stream.cancel();
    }
  }

  async #call(method: string, request: object): Promise<void> {
    this.#record(method, request, await this.#client.start(method, request).answer);
  }

  /** Whether a name had one key at a revision that is not compacted. */
  async #wasAlone(name: Buffer, revision: string): Promise<boolean> {
    const response = await this.#etcd.kv.range({ ...rangeOf(name), revision }).catch(() => undefined);
    return response?.kvs.length === 1;
  }

  /** Records and returns the keys of a name, oldest first. */
  async #queue(name: Buffer): Promise<etcd.IKeyValue[]> {
    const response = await this.#etcd.kv.range({ ...rangeOf(name), sort_order: 'Ascend', sort_target: 'Create' });
    this.#record('queue', { name }, response);
    return response.kvs;
  }
}
