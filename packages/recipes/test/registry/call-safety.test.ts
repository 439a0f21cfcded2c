import { AsyncLocalStorage } from 'node:async_hooks';
import { createRegistry, random, resilience, type Resilience } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { failure, World } from '../world.js';
import { during, payment, register, registryOf, setUp } from './scene.js';
import { closedPort, listen } from './servers.js';

const twoAttempts: Resilience = { ...resilience.standard, attempts: 2, pauseMs: [1, 1] };

/** A service with one instance, on the real clock. */
async function serviceAt(address: string, port: number) {
  const registry = createRegistry(new World().process('a').kv);
  await registry.register({ name: 'pay', address, port });
  return registry.service('pay', { resilience: twoAttempts });
}

describe('a call that is not idempotent', () => {
  test('is not repeated when fetch follows a redirect to a closed port', async () => {
    const location = `http://127.0.0.1:${await closedPort()}/receipt`;
    let charges = 0;
    const port = await listen((_, response) => {
      charges++;
      response.writeHead(303, { location }).end();
    });
    const service = await serviceAt('127.0.0.1', port);
    const error = await failure(service.call(({ url }) => fetch(url, { method: 'POST' })));
    expect([error.cause, charges]).toMatchObject([{ code: 'ECONNREFUSED' }, 1]);
  });

  test.each(['127.0.0.1', 'localhost'])('is repeated when the instance at %s refuses the connection', async (host) => {
    const service = await serviceAt(host, await closedPort());
    let attempts = 0;
    await failure(service.call(({ url }) => (attempts++, fetch(url, { method: 'POST' }))));
    expect(attempts).toBe(2);
  });

  const error = (fields: object, message = '') => Object.assign(new Error(message), fields);
  const refused = (address: string, port = 80) => error({ code: 'ECONNREFUSED', syscall: 'connect', address, port });
  const unresolved = (hostname: string) => error({ code: 'ENOTFOUND', syscall: 'getaddrinfo', hostname });
  const timedOut = (tried: string) =>
    error({ code: 'UND_ERR_CONNECT_TIMEOUT' }, `Connect Timeout Error (attempted ${tried}, timeout: 10000ms)`);
  const wrapped = (target: string) => error({ code: 'ECONNREFUSED' }, `failed, reason: connect ECONNREFUSED ${target}`);

  test.each([
    ['its own address', '10.0.0.1', refused('10.0.0.1'), 2],
    ['another port', '10.0.0.1', refused('10.0.0.1', 81), 1],
    ['another host', '10.0.0.1', refused('10.0.0.2'), 1],
    ['another host than its name resolves to', 'localhost', refused('10.0.0.2'), 1],
    ['its IPv6 address in another notation', 'FD00:0::1', refused('fd00::1'), 2],
    ['its own name in a message', 'pay.test', error({ code: 'ENOTFOUND' }, 'getaddrinfo ENOTFOUND pay.test'), 2],
    ['its own address and another failure', '10.0.0.1', new AggregateError([refused('10.0.0.1'), error({})]), 1],
    ['its own name', 'Pay.test', unresolved('pay.test'), 2],
    ['another name', 'pay.test', unresolved('login.test'), 1],
    ['only its own addresses', '10.0.0.1', new AggregateError([refused('10.0.0.1'), refused('10.0.0.1')]), 2],
    ['several addresses', '10.0.0.1', new AggregateError([refused('10.0.0.1'), refused('10.0.0.2')]), 1],
    ['its own address in a timeout', '10.0.0.1', timedOut('address: 10.0.0.1:80'), 2],
    ['other addresses in a timeout', '10.0.0.1', timedOut('addresses: fd00::2:80, 10.0.0.2:80'), 1],
    ['its own address in the message', '10.0.0.1', wrapped('10.0.0.1:80'), 2],
    ['another address in the message', '10.0.0.1', wrapped('10.0.0.2:80'), 1],
    ['no address', '10.0.0.1', error({ code: 'ECONNREFUSED' }), 1],
    ['a broken connection', '10.0.0.1', error({ code: 'EHOSTUNREACH', syscall: 'read' }), 1],
  ])('after an error that names %s', async (_, address, cause, expected) => {
    const service = await serviceAt(address, 80);
    let attempts = 0;
    await failure(service.call(() => (attempts++, Promise.reject(new TypeError('fetch failed', { cause })))));
    expect(attempts).toBe(expected);
  });
});

describe('an open circuit breaker', () => {
  const never = () => new Promise<never>(() => undefined);

  test.each(['hangs', 'resolves', 'rejects'])('allows one more trial after an aborted one that %s', async (how) => {
    const { world, a, c } = await setUp();
    await register(a, 'a');
    const breaker = { failing: 0.5, windowMs: 10_000, callsPerSecond: 0.4, restMs: 200 };
    const service = registryOf(c).service('pay', { resilience: { ...resilience.once, breaker } });
    for (let n = 0; n < 4; n++) await failure(service.call(() => Promise.reject(new Error('down'))));
    await world.pass(200);
    const caller = new AbortController();
    const abort = () => {
      caller.abort();
      if (how === 'rejects') throw new Error('aborted');
      return how === 'hangs' ? never() : undefined;
    };
    await service.call(abort, { signal: caller.signal }).catch(() => undefined);
    await world.settle();
    const burst = async () => {
      const calls = await Promise.allSettled(Array.from({ length: 10 }, () => service.call(() => world.settle())));
      return calls.filter(({ status }) => status === 'fulfilled').length;
    };
    expect([await burst(), await burst()]).toEqual([1, 10]);
  });
});

describe('the AsyncLocalStorage context', () => {
  const storage = new AsyncLocalStorage<string>();

  test('of a queued call is that of its caller, in every callback', async () => {
    const { world, a, c } = await setUp();
    await register(a, 'a');
    const seen: Record<string, (string | undefined)[]> = {};
    const note = (what: string) => void (seen[what] ??= []).push(storage.getStore());
    const service = registryOf(c).service('pay', {
      resilience: { ...twoAttempts, concurrency: [1, 10] },
      balancer: { ...random(), began: () => note('began'), ended: () => note('ended') },
    });
    const fail = () => (note('fn'), Promise.reject(new Error('down')));
    const call = () => service.call(fail, { idempotent: true, fallback: () => note('fallback') });
    await during(world, Promise.all([storage.run('x', call), call(), storage.run('y', call)]));
    const twice = ['x', 'x', undefined, undefined, 'y', 'y'];
    expect(seen).toEqual({ fn: twice, began: twice, ended: twice, fallback: ['x', undefined, 'y'] });
  });

  test('of checks and log messages is that of register()', async () => {
    const { world, a } = await setUp();
    const seen: (string | undefined)[] = [];
    const note = () => void seen.push(storage.getStore());
    const registry = createRegistry(a.kv, {
      clock: a.clock,
      logger: { debug: note, info: note, warn: note, error: note },
    });
    const checks = [{ type: 'fn', fn: note } as const, { type: 'ttl', ttlMs: 500 } as const];
    const registration = await storage.run('owner', () => registry.register(payment('a', { checks })));
    await storage.run('request', () => registration.setStatus('passing'));
    await world.pass(600);
    await storage.run('successor', () => registry.register(payment('a')));
    expect(seen).toEqual(['owner', 'owner', 'owner']);
  });
});
