import { once } from 'node:events';
import { SeededRandom } from '@coterie/raft/testing';
import { expect, expectTypeOf, onTestFinished, test, vi } from 'vitest';
import {
  createCache,
  createElections,
  createQueue,
  createRegistry,
  createSingletons,
  createTopics,
  openPeer,
  type QueueJob,
  type Jsonified,
} from '../src/index.js';

const seed = Number(process.env.COTERIE_JSON_SEED ?? 1);
const rounds = Number(process.env.COTERIE_JSON_VALUES ?? 60);

/** A value, what its type promises to a receiver, and the paths of the parts that JSON would lose. */
interface Sample {
  readonly sent: unknown;
  readonly received: unknown;
  readonly losses: readonly { readonly path: string; readonly isBuffer: boolean }[];
}

class Point {
  readonly x = 1;
  length(): number {
    return this.x;
  }
}

const kept = (sent: unknown, received = sent): Sample => ({ sent, received, losses: [] });
const lost = (sent: unknown): Sample => ({ sent, received: undefined, losses: [{ path: '', isBuffer: false }] });

const keptLeaves = [
  ...[0, -1.5, 2 ** 53, '', 'é\ud800', true, null, {}, []].map((value) => kept(value)),
  kept(new Date(0), '1970-01-01T00:00:00.000Z'),
  kept(new URL('https://example.com/'), 'https://example.com/'),
  kept(new Point(), { x: 1 }),
  kept([undefined], [null]),
  kept({ absent: undefined, method: () => 1 }, {}),
  kept({ hidden: new Map(), toJSON: () => 'shown' }, 'shown'),
];
const lostLeaves = [
  ...[NaN, -Infinity, new Date(NaN), new Map([[1, 2]]), new Set([1]), /a/, Promise.resolve(1)].map(lost),
  ...[new Error('no'), Object.assign(new Error('no'), { code: 'E' }), new URLSearchParams('a=1')].map(lost),
  ...[Uint8Array.of(1), new Float32Array(0), new ArrayBuffer(1), { toJSON: () => new Set([1]) }].map(lost),
  { ...lost([() => 1]), losses: [{ path: '[0]', isBuffer: false }] },
  { ...kept(Buffer.of(1), { type: 'Buffer', data: [1] }), losses: [{ path: '', isBuffer: true }] },
];

function randomObject(random: SeededRandom, depth = 3): Sample {
  const names = ['a', 'b', 'c'].slice(random.nextInt(3));
  const parts = names.map(() => randomPart(random, depth - 1));
  const objectOf = (side: 'sent' | 'received') => Object.fromEntries(names.map((name, at) => [name, parts[at]![side]]));
  const losses = parts.flatMap((part, at) =>
    part.losses.map((loss) => ({ ...loss, path: `.${names[at]}${loss.path}` })),
  );
  return { sent: objectOf('sent'), received: objectOf('received'), losses };
}

function randomPart(random: SeededRandom, depth: number): Sample {
  if (depth > 0 && random.chance(0.3)) return randomObject(random, depth);
  if (depth > 0 && random.chance(0.3)) {
    const { sent, received, losses } = randomPart(random, depth - 1);
    const inArray = losses.map((loss) => ({ ...loss, path: `[1]${loss.path}` }));
    return { sent: [0, sent], received: [0, received], losses: inArray };
  }
  const leaves = random.chance(0.2) ? lostLeaves : keptLeaves;
  return leaves[random.nextInt(leaves.length)]!;
}

/** Each way sends a value, and returns what arrives. */
async function openWays() {
  const kv = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'shop', solo: true }, logger: false });
  onTestFinished(() => kv.close());
  const json = kv.withEncoding<unknown>({ value: 'json' });
  const topic = createTopics(kv).topic('t');
  const messages = topic.subscribe({ from: 'earliest' });
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const queue = createQueue(kv, { name: 'q', resultRetentionMs: 60_000, logger });
  let toReturn: unknown;
  queue.process(({ data }) => (data === 'return' ? toReturn : data));
  const service = createSingletons(kv).singleton('s', { echo: (args: unknown) => args, give: () => toReturn });
  const cache = createCache(kv, { name: 'c', load: () => toReturn });
  const reporting = createQueue(kv, { name: 'reporting' });
  await reporting.add(null, { id: 'job' });
  const running = await new Promise<QueueJob<unknown>>((resolve) =>
    reporting.process((job) => {
      resolve(job);
      return once(job.signal, 'abort');
    }),
  );
  const election = createElections(kv).election('e');
  const registry = createRegistry(kv);
  const stored = async () => (await json.get('k'))!.value;
  const message = async () => (await messages.next()).value!.data;
  async function proclaimed(campaign: unknown, proclaim?: unknown): Promise<unknown> {
    await using lead = await election.campaign({ value: campaign });
    if (proclaim !== undefined) await lead.proclaim(proclaim);
    for await (const leader of election.observe()) return leader?.value;
    return undefined;
  }
  let ids = 0;
  const argumentWays: Record<string, (sent: unknown) => Promise<unknown>> = {
    put: (sent) => json.put('k', sent).then(stored),
    update: (sent) => json.update('k', () => sent).then(stored),
    txn: async (sent) => kv.txn({ success: [json.op.put('k', sent)] }).then(stored),
    publish: (sent) => topic.publish(sent).then(message),
    publishOp: async (sent) => kv.txn({ success: [topic.publishOp(sent)] }).then(message),
    add: (sent) => queue.add(sent).then(({ id }) => queue.result(id)),
    addBulk: (sent) => queue.addBulk([{ data: sent }]).then(([job]) => queue.result(job!.id)),
    addOp: async (sent) =>
      kv.txn({ success: [queue.addOp(sent, { id: `${++ids}` })] }).then(() => queue.result(`${ids}`)),
    call: (sent) => service.call('echo', sent),
    set: (sent) => cache.set('k', sent).then(() => cache.get('k')),
    progress: async (sent) => running.progress(sent).then(async () => (await reporting.get('job'))!.progress),
    campaign: (sent) => proclaimed(sent),
    proclaim: (sent) => proclaimed(undefined, sent),
    async register(sent) {
      const name = `service-${++ids}`;
      const registration = await registry.register({ name, address: '127.0.0.1', port: 1, meta: sent as object });
      await using service = registry.service(name);
      return await service.call(({ meta }) => meta).finally(() => registration.close());
    },
  };
  const resultWays: Record<string, () => Promise<unknown>> = {
    async job() {
      const { id } = await queue.add('return');
      return queue.result(id).catch(async (error: unknown) => {
        // A job's record has room only for a code, so the path is in the worker's warning.
        const warning = await vi.waitUntil(() => logger.warn.mock.calls.find(([fields]) => fields.id === id), {
          interval: 1,
        });
        throw Object.assign(error as Error, { message: warning[0].error });
      });
    },
    method: () => service.call('give'),
    load: () => cache.get(`loaded ${++ids}`),
  };
  return { argumentWays, resultWays, setResult: (value: unknown) => (toReturn = value) };
}

test('a random value arrives as its type says, or is refused with its path', async () => {
  const { argumentWays, resultWays, setResult } = await openWays();
  const random = new SeededRandom(seed);
  const everyLeaf = [...keptLeaves, ...lostLeaves].map(({ sent, received, losses }) => ({
    sent: { a: sent },
    received: { a: received },
    losses: losses.map((loss) => ({ ...loss, path: `.a${loss.path}` })),
  }));
  const samples = [...everyLeaf, ...Array.from({ length: rounds }, () => randomObject(random))];
  const naming = ({ path }: { path: string }) => expect.stringContaining(`JSON: ${path.slice(1)} is `);
  for (const [at, { sent, received, losses }] of samples.entries()) {
    const title = (way: string) => `${way}, value ${at}, COTERIE_JSON_SEED=${seed}`;
    for (const [way, send] of Object.entries(argumentWays)) {
      if (losses[0] === undefined) expect(await send(sent), title(way)).toEqual(received);
      else
        await expect(send(sent), title(way)).rejects.toMatchObject({
          code: 'ERR_INVALID_ARGUMENT',
          message: naming(losses[0]),
        });
    }
    setResult(sent);
    const loss = losses.find(({ isBuffer }) => !isBuffer);
    for (const [way, ask] of Object.entries(resultWays)) {
      const refusal = way === 'job' ? { code: 'ERR_RESULT_GONE' } : way === 'method' ? { outcome: 'applied' } : {};
      if (loss === undefined) expect(await ask(), title(way)).toEqual(received);
      else await expect(ask(), title(way)).rejects.toMatchObject({ ...refusal, message: naming(loss) });
    }
  }
});

test('Jsonified describes what arrives', () => {
  interface Row {
    readonly at: Date;
    tags?: (string | undefined)[];
    points: [Point, URL];
    extra: unknown;
  }
  expectTypeOf<Jsonified<Row>>().toEqualTypeOf<{
    readonly at: string;
    tags?: (string | null)[];
    points: [{ readonly x: 1 }, string];
    extra: unknown;
  }>();
  expectTypeOf<Jsonified<Map<string, number>>>().toBeNever();
});
