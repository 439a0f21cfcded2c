import 'reflect-metadata';
import { once } from 'node:events';
import net, { type AddressInfo } from 'node:net';
import { Injectable, Module, Scope, type ModuleMetadata } from '@nestjs/common';
import { NestFactory, Reflector } from '@nestjs/core';
import { Module as ModuleRecord } from '@nestjs/core/injector/module.js';
import { Test } from '@nestjs/testing';
import fastify from 'fastify';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import coterie, { type FastifyCoterieOptions } from 'coterie/fastify';
import { openPeer, openSharedPeer, type Kv } from 'coterie';
import { COTERIE, CoterieCron, CoterieHealthIndicator, CoterieModule } from 'coterie/nestjs';
import { createTestCluster } from 'coterie/testing';
import { solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';

const sharedPeer = () => ({ ...solo, dataDir: temporaryFolder() });

describe('Fastify', () => {
  async function start(options: FastifyCoterieOptions, lines: string[] = []) {
    const app = fastify({ logger: { level: 'debug', stream: { write: (line: string) => lines.push(line) } } });
    onTestFinished(() => app.close());
    await app.register(coterie, options);
    return app;
  }

  test('refuses bad options', async () => {
    await using peer = await openPeer(solo);
    const bad = [{}, { kv: peer, client: {} }, { kv: {} }, { sharedPeer: peer }, { kv: peer, routes: 'ops' }];
    const badTimes = [{ drainTimeoutMs: -1 }, { downloadMs: -1 }, { downloadMs: '5' }, { downloadMs: Number.NaN }];
    for (const options of [...bad, { kv: peer, route: true }, ...badTimes.map((time) => ({ kv: peer, ...time }))])
      await expect(fastify().register(coterie, options as never)).rejects.toMatchObject({
        code: 'ERR_INVALID_ARGUMENT',
      });
  });

  test('closes its peer after requests and later hooks, although a WebSocket and an unread stream are open', async () => {
    const lines: string[] = [];
    // The unread stream uses up this time, and the slow request's synced write must fit into it on a busy machine.
    const app = await start({ sharedPeer: sharedPeer(), drainTimeoutMs: 8_000 }, lines);
    const { promise: closing, resolve } = deferred();
    const hooked = vi.fn(async () => {
      await app.coterie.put('hook', 'ran');
    });
    app.addHook('preClose', async () => resolve()).addHook('onClose', hooked);
    let requests = 0;
    app.get('/slow', () => (requests++, closing.then(async () => (await app.coterie.put('k', 'v')).ok)));
    app.get('/stream', (_request, reply) => void (reply.hijack(), reply.raw.write('x'.repeat(32 << 20))));
    app.server.on('upgrade', (_request, socket: net.Socket) => socket.write('HTTP/1.1 101 Switching\r\n\r\n'));
    const url = await app.listen({ port: 0, host: '127.0.0.1' });
    const webSocket = net.connect((app.server.address() as AddressInfo).port, '127.0.0.1');
    webSocket.write('GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n');
    const slow = fetch(`${url}/slow`);
    await Promise.all([once(webSocket, 'data'), fetch(`${url}/stream`), vi.waitUntil(() => requests > 0, 20_000)]);
    await app.close();
    expect([await (await slow).text(), hooked.mock.settledResults[0]?.type]).toEqual(['true', 'fulfilled']);
    await expect(app.coterie.get('k')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
    expect(lines.join()).toContain('"module":"coterie"');
  });

  test('waits for a request that has not come through the main server', async () => {
    const app = await start({ sharedPeer: sharedPeer(), routes: true, prefix: '/ops', logLevel: 'warn' } as never);
    let closed: Promise<unknown> | undefined;
    app.get('/', async () => {
      closed = app.close();
      await new Promise((resolve) => setTimeout(resolve, 100));
      return (await app.coterie.put('k', 'v')).ok;
    });
    expect([(await app.inject('/ops/livez')).body, (await app.inject('/')).body]).toEqual(['ok\n', 'true']);
    await closed;
  });

  test('does not wait for the pipelined requests of a client that has left', async () => {
    await using kv = await openPeer(solo);
    const app = await start({ kv, drainTimeoutMs: Infinity });
    let requests = 0;
    app.get('/', () => new Promise(() => requests++));
    await app.listen({ port: 0, host: '127.0.0.1' });
    const client = net.connect((app.server.address() as AddressInfo).port, '127.0.0.1');
    client.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(2));
    await vi.waitUntil(() => requests === 2, 20_000);
    client.destroy();
    await expect(app.close()).resolves.toBeUndefined();
  });

  test('serves metrics in a process that does not host the peer', async () => {
    const options = sharedPeer();
    await using host = await openSharedPeer(options);
    Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
    const app = await start({ sharedPeer: options, routes: '/ops/' });
    expect([host.peer === undefined, 'peer' in app.coterie && app.coterie.peer]).toEqual([false, undefined]);
    expect((await app.inject('/ops/metrics')).body).toMatch(/^coterie_\w+\{cluster_id=/m);
    await app.close();
  });

  test('is ready only with a quorum, stays live, and leaves a given handle open', async () => {
    await using cluster = await createTestCluster();
    const app = await start({ kv: cluster.peers[0], routes: true });
    const statuses = () =>
      ['livez', 'readyz', 'metrics'].map(async (name) => (await app.inject(`/${name}`)).statusCode);
    expect(await Promise.all(statuses())).toEqual([200, 200, 200]);
    cluster.isolate('a');
    await cluster.advance(5_000);
    expect(await Promise.all(statuses())).toEqual([200, 503, 200]);
    await app.close();
    expect(cluster.peers[0].status().state).not.toBe('closed');
  });
});

function deferred() {
  let resolve!: () => void;
  return { promise: new Promise<void>((done) => (resolve = done)), resolve };
}

describe('NestJS', () => {
  async function start(metadata: ModuleMetadata, logs: string[] = []) {
    class App {
      readonly name = 'app';
    }
    Module(metadata)(App);
    const log = (message: string, ...rest: unknown[]) => void logs.push(`${String(rest.at(-1))}: ${message}`);
    const logger = { log, warn: log, error: log, debug: log };
    // eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment -- Nest's options are a class.
    const app = await NestFactory.createApplicationContext(App, { logger, abortOnError: false });
    onTestFinished(() => app.close());
    return app;
  }

  function reports(run: () => unknown, expressions = ['0 * * * *'], scope = Scope.DEFAULT) {
    class Reports {
      hourly() {
        return run();
      }
    }
    const method = Object.getOwnPropertyDescriptor(Reports.prototype, 'hourly')!;
    for (const expression of expressions) CoterieCron(expression, { tz: 'UTC' })(Reports.prototype, 'hourly', method);
    Injectable({ scope })(Reports);
    return Reports;
  }

  test("logs through Nest, and closes its peer after the application's hooks", async () => {
    const logs: string[] = [];
    const written = vi.fn((kv: Kv) => kv.put('k', 'v'));
    const useFactory = (kv: Kv) => ({ onApplicationShutdown: () => written(kv) });
    const module = CoterieModule.forRootAsync({ useFactory: async () => ({ sharedPeer: sharedPeer() }) });
    const providers = [{ provide: 'p', inject: [COTERIE], useFactory }];
    class Core {
      readonly name = 'core';
    }
    const app = await start({ imports: [{ module: Core, global: true, imports: [module], providers }] }, logs);
    expect(await app.get(CoterieHealthIndicator).isHealthy('kv')).toEqual({ kv: { status: 'up' } });
    const kv = app.get<Kv>(COTERIE);
    await app.close();
    expect(written.mock.settledResults).toMatchObject([{ type: 'fulfilled' }]);
    await expect(kv.get('k')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
    expect(logs).toContainEqual(expect.stringMatching(/^Coterie: /));
    written.mockResolvedValue(undefined as never);
  });

  test('opens nothing if a test replaces the store', async () => {
    await using kv = await openPeer(solo);
    const useFactory = vi.fn(() => ({ kv }));
    const module = CoterieModule.forRootAsync({ useFactory });
    const app = await start({
      imports: [{ ...module, providers: [...module.providers!, { provide: COTERIE, useValue: kv }] }],
    });
    await app.close();
    expect(useFactory).not.toHaveBeenCalled();
  });

  async function startWith(store: object, metadata: ModuleMetadata) {
    const app = await Test.createTestingModule(metadata).overrideProvider(COTERIE).useValue(store).compile();
    return app.init();
  }

  test.each([0, 1])('starts with a mock as the store and %i jobs', async (length) => {
    const mock = { get: vi.fn() };
    const providers = Array.from({ length }, () => reports(vi.fn()));
    await (
      await startWith(mock, { imports: [CoterieModule.forRoot({ sharedPeer: sharedPeer() })], providers })
    ).close();
    expect(mock.get).not.toHaveBeenCalled();
  });

  test('follows the option cron if a test replaces the store', async () => {
    await using cluster = await createTestCluster({ size: 1 });
    const modules = {
      off: CoterieModule.forRoot({ cron: false }),
      computed: CoterieModule.forRootAsync({ inject: [Reflector], useFactory: (given) => ({ cron: !given }) }),
      on: CoterieModule.forRoot({}),
      unconfigured: CoterieModule.forRootAsync({ inject: ['absent'], useFactory: (config) => config.get('coterie') }),
    };
    const [runs, apps] = [[] as string[], [] as { close(): Promise<void> }[]];
    for (const [name, module] of Object.entries(modules))
      apps.push(
        await startWith(cluster.peers[0].namespace(`${name}/`), {
          imports: [module],
          providers: [reports(() => runs.push(name))],
        }),
      );
    await cluster.advance(3_600_000);
    for (const app of apps) await app.close();
    expect(runs.sort()).toEqual(['on', 'unconfigured']);
  });

  test('names the tested versions if Nest lacks a private field', async () => {
    await using kv = await openPeer(solo);
    const distance = vi.spyOn(ModuleRecord.prototype, 'distance', 'get').mockReturnValue(undefined as never);
    onTestFinished(() => distance.mockRestore());
    await expect(start({ imports: [CoterieModule.forRoot({ kv })] }).then(() => 'started')).rejects.toThrow(
      /distance.*NestJS 11 and 12/,
    );
  });

  test('runs a job once across replicas, and starts without a quorum', async () => {
    await using cluster = await createTestCluster({ now: new Date('2030-01-01T00:10Z') });
    const runs: string[] = [];
    const startOn = (at: number) => {
      const kv = cluster.peers[at]!;
      return start({
        imports: [CoterieModule.forRoot({ kv })],
        providers: [reports(() => runs.push(kv.name), ['0 * * * *', '0 0 1 7 *'])],
      });
    };
    const apps = [await startOn(1), await startOn(2)];
    await cluster.advance(3_600_000);
    expect(runs).toHaveLength(1);
    for (const app of apps) await app.close();
    cluster.isolate('a');
    const late = await startOn(0);
    expect(await late.get(CoterieHealthIndicator).isHealthy()).toMatchObject({ coterie: { status: 'down' } });
    cluster.heal();
    await cluster.advance(3_600_000);
    expect(runs.slice(1)).toEqual(['a']);
    await late.close();
  });

  test('finds a job whose method is wrapped, and refuses one that two instances declare', async () => {
    await using cluster = await createTestCluster({ size: 1 });
    const imports = [CoterieModule.forRoot({ kv: cluster.peers[0] })];
    const Reports = reports(() => undefined);
    const wrapper = (Reports.prototype.hourly = vi.fn());
    const app = await start({ imports, providers: [Reports, { provide: 'alias', useExisting: Reports }] });
    await cluster.advance(3_600_000);
    await app.close();
    expect(wrapper).toHaveBeenCalledOnce();
    const providers = ['eu', 'us'].map((provide) => ({ provide, useFactory: () => new Reports() }));
    await expect(start({ imports, providers })).rejects.toThrow('repeats the job name');
  });

  test("gives a gateway's disconnect handlers time before it closes its peer", async () => {
    class Gateway {
      readonly name = 'chat';
    }
    Reflect.defineMetadata('websockets:is_gateway', true, Gateway);
    const app = await start({ imports: [CoterieModule.forRoot({ sharedPeer: sharedPeer() })], providers: [Gateway] });
    const kv = app.get<Kv>(COTERIE);
    const handler = new Promise((resolve) => setTimeout(resolve, 100)).then(() => kv.put('online', '0'));
    await app.close();
    expect((await handler).ok).toBe(true);
  });

  test('runs no jobs with cron: false, or of a provider that is null', async () => {
    await using cluster = await createTestCluster({ size: 1 });
    const run = vi.fn();
    await start({
      imports: [CoterieModule.forRoot({ kv: cluster.peers[0], cron: false })],
      providers: [reports(run)],
    });
    const disabled = { provide: reports(run), useFactory: () => null };
    await start({ imports: [CoterieModule.forRoot({ kv: cluster.peers[0] })], providers: [disabled] });
    await cluster.advance(3_600_000);
    expect(run).not.toHaveBeenCalled();
  });

  test('stops its jobs before any provider is destroyed', async () => {
    await using cluster = await createTestCluster({ size: 1 });
    const run = vi.fn();
    const slow = { provide: 'database', useValue: { onModuleDestroy: () => cluster.advance(3_600_000) } };
    const imports = [CoterieModule.forRoot({ kv: cluster.peers[0] })];
    await (await start({ imports, providers: [reports(run), slow] })).close();
    expect(run).not.toHaveBeenCalled();
    slow.useValue.onModuleDestroy = () => Promise.resolve();
  });

  test.each([
    ['expression', ['every hour'], Scope.DEFAULT],
    ['repeats the job name', ['0 * * * *', '0 * * * *'], Scope.DEFAULT],
    ['needs a singleton', ['0 * * * *'], Scope.REQUEST],
  ])('does not start with a bad job: %s', async (message, expressions, scope) => {
    await using kv = await openPeer(solo);
    const providers = [reports(() => undefined, expressions, scope)];
    await expect(start({ imports: [CoterieModule.forRoot({ kv })], providers })).rejects.toThrow(message);
  });
});
