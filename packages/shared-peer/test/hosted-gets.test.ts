import { syncBuiltinESMExports } from 'node:module';
import v8 from 'node:v8';
import { PeerEngine } from '@coterie/peer/parts';
import { afterEach, expect, it, vi } from 'vitest';
import { CoterieError, openSharedPeer, type Entry, type SharedPeer } from 'coterie';
// eslint-disable-next-line coterie/package-borders -- only it shows which gets were direct
import { HostedGets } from '../../client/src/hosted-gets.js';
// eslint-disable-next-line coterie/package-borders -- only the port shows whether a get was a message
import { SocketPort } from '../../transport-ws/src/clients/socket-port.js';
import { hostOptions } from './hosts.js';

const consistencies = ['linearizable', 'serializable', 'lease'] as const;
const seed = Number(process.env['SIM_SEED'] ?? 1);

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

async function openHost(): Promise<SharedPeer> {
  const kv = await openSharedPeer({ ...(await hostOptions(1))[0]!, logger: false });
  await kv.put('k', '0');
  await idle();
  return kv;
}

const turn = () => new Promise((resolve) => setImmediate(resolve));
async function idle(): Promise<void> {
  for (let turns = 0; turns < 5; turns++) await turn();
}

/** Returns a function that counts the gets that were sent as messages. */
function sentGets(): () => number {
  const post = vi.spyOn(SocketPort.prototype, 'postMessage');
  return () => post.mock.calls.filter(([message]) => (message as { method?: string }).method === 'get').length;
}

/** Records the route of each get, in call order. */
function routesOfGets(): ('direct' | 'message')[] {
  const routes: ('direct' | 'message')[] = [];
  const [get, post] = [Reflect.get(HostedGets.prototype, 'get'), Reflect.get(SocketPort.prototype, 'postMessage')];
  vi.spyOn(HostedGets.prototype, 'get').mockImplementation(function (this: HostedGets, ...call) {
    const answer = get.apply(this, call);
    if (answer !== undefined) routes.push('direct');
    return answer;
  });
  vi.spyOn(SocketPort.prototype, 'postMessage').mockImplementation(function (this: SocketPort, message) {
    if ((message as { method?: string }).method === 'get') routes.push('message');
    post.call(this, message);
  });
  return routes;
}

it.each(consistencies)('a loop of %s gets sends no messages, and yields after each', async (consistency) => {
  await using kv = await openHost();
  const sent = sentGets();
  for (let round = 0; round < 200; round++) {
    let yielded = false;
    setImmediate(() => (yielded = true));
    expect((await kv.get('k', { consistency }))?.value).toBe('0');
    expect(yielded).toBe(true);
  }
  // The client's own periodic requests may cross a few.
  expect(sent()).toBeLessThan(20);
});

it('a failing get yields, and has the error of a message', async () => {
  await using kv = await openHost();
  const failure = (opts: object) => kv.get('k', { revision: 1_000, ...opts }).catch((error: unknown) => error);
  const sent = sentGets();
  const byMessage = await failure({ timeoutMs: Infinity });
  expect(sent()).toBe(1);
  expect(byMessage).toMatchObject({ code: 'ERR_FUTURE_REVISION' });
  await idle();
  expect(await failure({})).toEqual(byMessage);
});

it('a loop of gets that fail at once sends no messages, yields after each, and hides internal causes', async () => {
  await using kv = await openHost();
  const refusal = new CoterieError('ERR_NO_LEADER', { message: 'refused', cause: new Error('internal') });
  vi.spyOn(PeerEngine.prototype, 'get').mockRejectedValue(refusal);
  const sent = sentGets();
  // More than may be pending, so that a failure that kept its slot would show.
  for (let round = 0; round < 400; round++) {
    let yielded = false;
    setImmediate(() => (yielded = true));
    const error = (await kv.get('k').catch((thrown: unknown) => thrown)) as CoterieError;
    expect([error.code, error.cause, yielded]).toEqual([refusal.code, undefined, true]);
  }
  expect(sent()).toBeLessThan(40);
});

// After a takeover, the new host's replica may be behind.
it.each(['serializable', 'lease'] as const)('a %s get sets minRevision to the last seen one', async (consistency) => {
  await using kv = await openHost();
  const get = vi.spyOn(PeerEngine.prototype, 'get');
  const { revision } = await kv.put('k', '1');
  await idle();
  await kv.get('k', { consistency });
  expect(get.mock.lastCall![0]).toMatchObject({ minRevision: revision });
});

it('timeouts and signals end a get that waits', async () => {
  await using kv = await openHost();
  await expect(kv.get('k', { minRevision: 1_000, timeoutMs: 30 })).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  const signal = AbortSignal.timeout(30);
  await expect(kv.get('k', { minRevision: 1_000, signal })).rejects.toMatchObject({ code: 'ERR_ABORTED' });
});

it(`no get overtakes an earlier get, write or watch (seed ${seed})`, async () => {
  await using kv = await openHost();
  let state = seed;
  const below = (n: number): number => (state = (state * 48_271) % 2_147_483_647) % n;
  const pending: Promise<unknown>[] = [];
  const faults: string[] = [];
  let [called, returned, puts, acknowledged] = [0, 0, 0, 0];
  const routes = routesOfGets();
  const pipelined = new Set<number>();
  const put = (): Promise<unknown> => {
    if (puts++ > acknowledged) pipelined.add(puts);
    return kv.put('k', String(puts)).then(() => acknowledged++);
  };
  const get = async (): Promise<void> => {
    const [number, floor, putsBefore] = [++called, acknowledged, puts];
    const value = Number((await kv.get('k'))!.value);
    if (number !== ++returned) faults.push(`get ${number} returned as number ${returned}`);
    if (value < floor) faults.push(`get ${number} read ${value} after put ${floor}`);
    // A client pulls the results of its writes. After one result, the next pull waits behind the gets already sent.
    const mayPass = routes[number - 1] === 'message' && pipelined.has(value);
    if (value > acknowledged && value <= putsBefore && !mayPass) faults.push(`get ${number} passed put ${value}`);
  };
  const steps = [
    get,
    () => Promise.all(Array.from({ length: below(400) }, get)),
    put,
    async () => {
      const key = `watched/${below(1e9)}`;
      await using watch = kv.watch(key);
      await get();
      // The peer's own handle does not wait behind the connection.
      const { revision } = await kv.peer!.put(key, '');
      expect((await watch.next()).value).toMatchObject({ revision });
    },
  ] as (() => Promise<unknown>)[];
  for (let step = 0; step < 400; step++) {
    const next = steps[[0, 0, 0, 0, 0, 1, 2, 3][below(8)]!]!;
    pending.push(next());
    // A get in the put's synchronous run would wait in the handle, and reach the connection after later ones.
    if (next === put) await Promise.resolve();
    if (below(6) === 0) await Promise.all(pending.splice(0));
    for (let turns = below(4); turns > 0; turns--) await turn();
  }
  await Promise.all(pending);
  expect(faults.slice(0, 5)).toEqual([]);
  expect(routes).toHaveLength(called);
  expect(new Set(routes)).toEqual(new Set(['direct', 'message']));
});

it('gets are sent as messages, not as direct calls, while a write is pending', async () => {
  await using kv = await openHost();
  const routes = routesOfGets();
  for (let round = 1; round <= 50; round++) {
    let returned = false;
    const put = kv.put('k', String(round)).then(() => (returned = true));
    for (await turn(); !returned; await turn()) {
      const { value } = (await kv.get('k'))!;
      if (value === String(round)) expect(returned).toBe(true);
    }
    await put;
  }
  expect(new Set(routes)).toEqual(new Set(['message']));
});

it('a get waits for a burst of watches that takes several iterations to open', async () => {
  await using kv = await openHost();
  const watches = Array.from({ length: 900 }, () => kv.watch('k'));
  await kv.get('k');
  const { revision } = await kv.peer!.put('k', '1');
  const last = watches.at(-1)!;
  // A watch that has opened too late gets this change instead.
  await last.ready;
  await kv.put('k', '2');
  expect((await last.next()).value).toMatchObject({ revision });
  await Promise.all(watches.map((watch) => watch.close()));
});

it('a burst is paced', async () => {
  await using kv = await openHost();
  let returned = 0;
  const burst = Promise.all(Array.from({ length: 5_000 }, () => kv.get('k').then(() => returned++)));
  await turn();
  await turn();
  expect(returned).toBeLessThan(1_000);
  await burst;
});

it.each(consistencies)('%s gets continue while the peer is closed and hosted again', async (consistency) => {
  await using kv = await openHost();
  const first = kv.peer!;
  const waiting = kv.get('k', { consistency, minRevision: (await kv.get('k'))!.modRevision + 1 });
  const loop = async (): Promise<void> => {
    while (kv.peer === first || kv.peer === undefined) expect((await kv.get('k', { consistency }))?.value).toBe('0');
  };
  await Promise.all([loop(), loop(), first.close()]);
  await kv.put('k', '1');
  expect((await waiting)?.value).toBe('1');
});

it('a waiting get is repeated when its connection is lost', async () => {
  await using kv = await openHost();
  const offered = vi.spyOn(SocketPort.prototype, 'offered', 'get');
  const get = vi.spyOn(PeerEngine.prototype, 'get');
  // Twice, because each connection must end its own gets.
  for (let losses = 0; losses < 2; losses++) {
    await idle();
    get.mockClear().mockReturnValueOnce(new Promise(() => undefined));
    const waiting = kv.get('k');
    await vi.waitFor(() => expect(get).toHaveBeenCalledOnce(), 20_000);
    (offered.mock.contexts.at(-1) as SocketPort).terminate('the test has cut it');
    expect((await waiting)?.value).toBe('0');
  }
});

it('direct calls to the engine are disabled while a request or a response is in transit', async () => {
  await using kv = await openHost();
  const offered = vi.spyOn(SocketPort.prototype, 'offered', 'get');
  await kv.get('k');
  const port = offered.mock.contexts.at(-1) as SocketPort;
  const postMessage = Reflect.get(SocketPort.prototype, 'postMessage');
  const found = new Set<string>();
  vi.spyOn(SocketPort.prototype, 'postMessage').mockImplementation(function (this: SocketPort, message) {
    postMessage.call(this, message);
    found.add(`${this === port ? 'request' : 'answer'}: ${port.offered === undefined ? 'withheld' : 'offered'}`);
  });
  await kv.put('k', '1');
  expect(found).toEqual(new Set(['request: withheld', 'answer: withheld']));
});

it('closing ends the gets that wait', async () => {
  const kv = await openHost();
  const waiting = kv.get('k', { minRevision: 1_000 }).catch((error: unknown) => error);
  await idle();
  await kv.close();
  expect(await waiting).toMatchObject({ code: 'ERR_CLOSED' });
  await expect(kv.get('k')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});

it.each(consistencies)('an idle watch receives a change before a %s get returns it', async (consistency) => {
  await using kv = await openHost();
  await using watch = kv.watch('k');
  await watch.ready;
  let seen = 0;
  void (async () => {
    for await (const { revision } of watch) seen = revision;
  })();
  for (let round = 1; round <= 20; round++) {
    await idle();
    const put = kv.peer!.put('k', String(round));
    let entry: Entry | undefined;
    do entry = await kv.get('k', { consistency });
    while (entry?.value !== String(round));
    expect(seen).toBe(entry.modRevision);
    await put;
  }
});

it('a burst of large values is answered over many iterations, and in order', async () => {
  const smallHeap = { ...v8.getHeapStatistics(), heap_size_limit: 2 ** 28 };
  vi.spyOn(v8, 'getHeapStatistics').mockReturnValue(smallHeap);
  syncBuiltinESMExports();
  await using kv = await openHost();
  await kv.put('large', 'v'.repeat(500_000));
  await idle();
  const returned: number[] = [];
  const gets = Array.from({ length: 200 }, (_, at) =>
    kv.get(at % 10 < 9 ? 'large' : 'k').then(() => returned.push(at)),
  );
  for (let before = 0; before < gets.length; before = returned.length) {
    await turn();
    expect(returned.length - before).toBeLessThanOrEqual(40);
  }
  expect(returned).toEqual([...gets.keys()]);
});
