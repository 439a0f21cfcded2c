import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createRegistry, resilience, type Instance } from '@coterie/recipes';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { failure, World } from '../world.js';
import { during, register, registryOf, setUp as scene } from './scene.js';

/** In real time. */
async function setUp(ids: readonly string[], settings = resilience.standard) {
  const world = new World();
  const { kv } = world.process('a');
  const registry = createRegistry(kv);
  for (const [at, id] of ids.entries()) await registry.register({ name: 'x', id, address: 'h', port: at + 1 });
  const service = registry.service('x', { resilience: settings });
  await service.ready();
  return { registry, service };
}

const refused = ({ address, port }: Instance<unknown>) =>
  Object.assign(new Error('refused'), { code: 'ECONNREFUSED', address, port });

describe('calls of a service', () => {
  test('are retried on another instance if the request was not sent', async () => {
    const { service } = await setUp(['a', 'b']);
    const asked: [string, number][] = [];
    const result = await service.call((instance, { attempt }) => {
      asked.push([instance.id, attempt]);
      if (asked.length === 1) throw refused(instance);
      return instance.id;
    });
    expect(asked.map(([, attempt]) => attempt)).toEqual([1, 2]);
    expect(new Set(asked.map(([id]) => id)).size).toBe(2);
    expect(result).toBe(asked[1]![0]);
  });

  test('are retried after other errors only if they are idempotent', async () => {
    const { service } = await setUp(['a', 'b']);
    let times = 0;
    const fail = () => {
      times++;
      throw new Error('broken');
    };
    expect((await failure(service.call(fail))).message).toBe('broken');
    expect(times).toBe(1);
    await failure(service.call(fail, { idempotent: true }));
    expect(times).toBe(4);
    expect(await service.call(fail, { fallback: (error) => String(error) })).toBe('Error: broken');
  });

  const system = (code: string, syscall: string) =>
    Object.assign(new Error(code), { code, syscall, address: 'h', port: 1 });
  test.each([
    [system('ETIMEDOUT', 'connect'), 2],
    [new TypeError('fetch failed', { cause: system('EHOSTUNREACH', 'connect') }), 2],
    [system('EHOSTUNREACH', 'read'), 1],
    [system('ECONNRESET', 'read'), 1],
    ['no error at all', 1],
  ])('are retried only if no connection was made: %s', async (error, times) => {
    const { service } = await setUp(['a'], { ...resilience.standard, attempts: 2, pauseMs: [1, 1] });
    const asked: string[] = [];
    const fail = ({ id }: { readonly id: string }) => {
      asked.push(id);
      throw error as Error;
    };
    expect(await failure(service.call(fail))).toBe(error);
    expect(asked.length).toBe(times);
  });

  test('56: have a retry budget, so that failures do not multiply the load', async () => {
    // Breakers would end it sooner.
    const breaker = { ...resilience.standard.breaker, callsPerSecond: 1e9 };
    const { service } = await setUp(['a', 'b', 'c'], { ...resilience.standard, pauseMs: [1, 2], breaker });
    let times = 0;
    const fail = () => {
      times++;
      throw new Error('broken');
    };
    const calls = 1_000;
    await Promise.all(Array.from({ length: calls }, () => failure(service.call(fail, { idempotent: true }))));
    expect(times).toBeGreaterThan(calls);
    expect(times).toBeLessThanOrEqual(calls * 1.1 + 100);
  });

  test('avoid a failing instance, and use it again once it recovers', async () => {
    const breaker = { failing: 0.5, windowMs: 200, callsPerSecond: 1, restMs: 100 };
    const { service } = await setUp(['a', 'b'], { ...resilience.standard, pauseMs: [1, 2], breaker, retryShare: 1 });
    let bad = true;
    const asked: string[] = [];
    const serve = (instance: Instance<unknown>) => {
      const { id } = instance;
      asked.push(id);
      if (bad && id === 'a') throw refused(instance);
      return id;
    };
    for (let n = 0; n < 40; n++) expect(await service.call(serve)).toBe('b');
    expect(asked.filter((id) => id === 'a').length).toBeLessThan(20);
    bad = false;
    const until = performance.now() + 30_000;
    while ((await service.call(serve)) !== 'a' && performance.now() < until)
      await new Promise((go) => setTimeout(go, 5));
    expect(asked.at(-1)).toBe('a');
  });

  test('fail with distinct codes for a timeout, an overload and a service without instances', async () => {
    const { service } = await setUp(['a'], { ...resilience.once, attemptTimeoutMs: 20, concurrency: [1, 0] });
    let signal: AbortSignal | undefined;
    const hang = (_: unknown, ctx: { signal: AbortSignal }) => {
      signal = ctx.signal;
      return new Promise<never>(() => undefined);
    };
    const [first, second] = [service.call(hang), service.call(hang)].map(failure);
    expect(await second).toMatchObject({ code: 'ERR_OVERLOADED', outcome: 'not-applied' });
    expect(await first).toMatchObject({ code: 'ERR_TIMEOUT', outcome: 'unknown' });
    expect(signal?.aborted).toBe(true);
    expect(await failure(service.call(hang, { timeoutMs: 5 }))).toMatchObject({ code: 'ERR_TIMEOUT' });
    const none = (await setUp([])).service;
    expect(await failure(none.call(hang))).toMatchObject({ code: 'ERR_NO_INSTANCE' });
  });
});

describe('aborted calls', () => {
  const never = () => new Promise<never>(() => undefined);

  test('do not count as failures of the instance, but timeouts do', async () => {
    const { service } = await setUp(['a', 'b']);
    const asked = (): Set<string> => new Set(Array.from({ length: 50 }, () => service.pick().instance.id));
    for (let n = 0; n < 60; n++) {
      const leaving = new AbortController();
      const call = service.call(
        ({ id }) => {
          if (id === 'a') queueMicrotask(() => leaving.abort());
          return id === 'a' ? never() : id;
        },
        { signal: leaving.signal },
      );
      await call.catch(() => undefined);
    }
    expect(asked()).toEqual(new Set(['a', 'b']));
    expect(new Set(await Promise.all(Array.from({ length: 50 }, () => service.call(({ id }) => id)))).size).toBe(2);
    for (let n = 0; n < 40; n++)
      await service.call(({ id }) => (id === 'a' ? never() : id), { timeoutMs: 1 }).catch(() => undefined);
    expect(asked()).toEqual(new Set(['b']));
  });

  test('are not retried, and do not use `fallback`', async () => {
    const { world, a, service } = await scene();
    await register(a, 'a');
    await world.settle();
    const leaving = new AbortController();
    let times = 0;
    const fail = (instance: Instance<unknown>) => {
      times++;
      throw refused(instance);
    };
    const call = service.call(fail, { signal: leaving.signal, fallback: () => 'else' });
    await vi.waitFor(() => expect(times).toBe(1), { timeout: 20_000 });
    leaving.abort();
    expect(await failure(call)).toMatchObject({ code: 'ERR_ABORTED' });
    await world.pass(5_000);
    expect(times).toBe(1);
  });

  test('free their place in the concurrency queue', async () => {
    const { service } = await setUp(['a'], { ...resilience.once, concurrency: [1, 10] });
    let end: () => void = () => undefined;
    const running = service.call(() => new Promise<void>((resolve) => (end = resolve)));
    const leaving = new AbortController();
    const left = service.call(() => 'left', { signal: leaving.signal });
    const waiting = service.call(() => 'done');
    await new Promise((go) => setTimeout(go, 5));
    leaving.abort();
    await failure(left);
    end();
    await running;
    expect(await waiting).toBe('done');
  });

  test('58: a circuit breaker stays open for restMs, even if the system clock jumps back', async () => {
    const { world, a, c } = await scene();
    await register(a, 'a');
    const breaker = { failing: 0.5, windowMs: 10_000, callsPerSecond: 1, restMs: 5_000 };
    const service = registryOf(c).service('pay', { resilience: { ...resilience.once, breaker } });
    await world.settle();
    const fail = () => Promise.reject(new Error('broken'));
    for (let n = 0; n < 10; n++) await failure(service.call(fail));
    expect(await failure(service.call(fail))).toMatchObject({ code: 'ERR_NO_INSTANCE' });
    const back = vi.spyOn(Date, 'now').mockReturnValue(Date.now() - 3_600_000);
    try {
      await world.pass(5_000);
      expect(
        await during(
          world,
          service.call(() => 'served'),
        ),
      ).toBe('served');
    } finally {
      back.mockRestore();
    }
  });
});

describe('with real servers', () => {
  const servers: Server[] = [];
  afterEach(() => {
    for (const server of servers.splice(0)) server.close();
  });
  const listen = async (listener: RequestListener): Promise<number> => {
    const server = createServer(listener);
    servers.push(server);
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return (server.address() as AddressInfo).port;
  };

  test('a response body can still be read after the call has returned', async () => {
    let rest: () => void = () => undefined;
    const port = await listen((_, response) => {
      response.write('first');
      rest = () => response.end(', last');
    });
    const registry = createRegistry(new World().process('a').kv);
    await registry.register({ name: 'x', address: '127.0.0.1', port });
    const answer = await registry.service('x').call(({ url }, { signal }) => fetch(url, { signal }));
    rest();
    expect(await answer.text()).toBe('first, last');
  });

  test('http and tcp checks set the status of their instance', async () => {
    let status = 200;
    const server = createServer((_, response) => response.writeHead(status).end('x'));
    servers.push(server);
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const registry = createRegistry(new World().process('a').kv);
    const often = { intervalMs: 5, rise: 1, fall: 1 };
    const of = (id: string, check: object) =>
      registry.register({ name: 'x', id, address: '127.0.0.1', port, checks: [{ ...often, ...check } as never] });
    const http = await of('http', { type: 'http', url: '/healthz' });
    const tcp = await of('tcp', { type: 'tcp', port });
    await expect.poll(() => [http.status, tcp.status], { timeout: 30_000 }).toEqual(['passing', 'passing']);
    status = 429;
    await expect.poll(() => http.status, { timeout: 30_000 }).toBe('warning');
    status = 500;
    await expect.poll(() => http.status, { timeout: 30_000 }).toBe('critical');
    server.closeAllConnections();
    server.close();
    await expect.poll(() => tcp.status, { timeout: 30_000 }).toBe('critical');
    await http.close();
    await tcp.close();
  });
});
