import * as api from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { subscribe, tracingChannel, unsubscribe } from 'node:diagnostics_channel';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { until } from '@coterie/test-support/until';
import { createLocks, createQueue, createSingletons, openPeer, traceWithOpenTelemetry } from '../../src/index.js';
import type { Peer, TracedCall, TracingOptions } from '../../src/index.js';
import { CutNetwork } from '../surface/cut-network.js';

const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
const channel = tracingChannel<unknown, TracedCall>('coterie.call');
const events = ['start', 'end', 'asyncStart', 'asyncEnd', 'error'] as const;

let network: CutNetwork;
let solo: Peer;
beforeAll(async () => {
  provider.register();
  solo = await openPeer({ name: 'solo', dataDir: ':memory:', cluster: { id: 'tracing', solo: true } });
  network = await CutNetwork.open(['a', 'b', 'c']);
});
afterAll(() => Promise.all([network[Symbol.asyncDispose](), solo.close()]));
beforeEach(() => exporter.reset());

const follower = (): Peer => network.peers.find((peer) => peer.status().role !== 'leader')!;
const named = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name);
const commits = (count: number) =>
  until('commit spans', async () => (named('coterie.commit').length >= count ? named('coterie.commit') : undefined));

/** Runs a function in a span of the application, and returns the trace id. */
function request(work: () => Promise<unknown>): Promise<string> {
  return api.trace.getTracer('test').startActiveSpan('request', async (span) => {
    await work();
    expect(api.trace.getActiveSpan()).toBe(span);
    span.end();
    return span.spanContext().traceId;
  });
}

function listen(event: (typeof events)[number], subscriber: (call: TracedCall) => void): void {
  const listener = (message: unknown) => subscriber(message as TracedCall);
  subscribe(channel[event].name, listener);
  onTestFinished(() => void unsubscribe(channel[event].name, listener));
}

function trace(options?: TracingOptions): void {
  const tracing = traceWithOpenTelemetry(api, options);
  onTestFinished(() => tracing.close());
}

describe('the tracing channel', () => {
  test('publishes the standard events of a call, without its values', async () => {
    const seen: string[] = [];
    let text = '';
    for (const event of events)
      listen(event, (call) => {
        seen.push(`${call.operation} ${event}`);
        text += JSON.stringify(call);
      });
    const { revision } = await solo.namespace('ns/').put('clé', 'secret', { prev: true });
    await solo.get('ns/clé');
    await expect(solo.put('k', 'secret', { lease: 12345 })).rejects.toMatchObject({ code: 'ERR_LEASE_NOT_FOUND' });
    expect(seen).toEqual([
      ...['put start', 'put end', 'put asyncStart', 'put asyncEnd'],
      ...['get start', 'get end', 'get asyncStart', 'get asyncEnd'],
      ...['put start', 'put end', 'put error', 'put asyncStart', 'put asyncEnd'],
    ]);
    expect(text).toContain(JSON.stringify({ operation: 'get', member: 'solo', key: 'ns/clé', result: { revision } }));
    expect(text).not.toMatch(/secret|"value"/);
  });

  test.each<[string, (call: TracedCall) => unknown]>([
    ['sets a malformed context', (call) => (call.context = { traceparent: 7 as never })],
    ['freezes the message', (call) => Object.freeze(call)],
    ['sets a scope that throws', (call) => (call.scope = () => JSON.parse('{') as undefined)],
    ['sets a scope that never runs the call', (call) => (call.scope = () => undefined)],
    ['sets a scope that runs the call twice', (call) => (call.scope = (run) => [run, run].forEach((each) => each()))],
  ])('a write is applied once if a subscriber %s', async (key, subscriber) => {
    listen('start', subscriber);
    await follower().add(key, 1);
    expect(await follower().get(key)).toMatchObject({ value: '1' });
  });

  test('a subscriber that throws is reported by Node.js, and the call goes on', async () => {
    const uncaught: unknown[] = [];
    process.setUncaughtExceptionCaptureCallback((error) => uncaught.push(error));
    onTestFinished(() => process.setUncaughtExceptionCaptureCallback(null));
    for (const event of events) listen(event, () => JSON.parse('{') as undefined);
    await follower().put('thrown', 'v');
    expect(await follower().get('thrown')).toMatchObject({ value: 'v' });
    await until('the reports', async () => uncaught.length === 8 || undefined);
  });
});

describe('the OpenTelemetry adapter', () => {
  test('gives each write of a batch a span in its own trace, and links the batch', async () => {
    trace();
    const peer = follower();
    const traceIds = await Promise.all(['x', 'y', 'z'].map((key) => request(() => peer.put(key, 'v'))));
    const spans = await commits(3);
    const puts = named('coterie.put').map((span) => span.spanContext());
    expect(spans.map((span) => span.spanContext().traceId)).toEqual(traceIds);
    expect(spans.map((span) => span.parentSpanContext?.spanId)).toEqual(puts.map(({ spanId }) => spanId));
    expect(spans[0]!.attributes['coterie.member']).toBe(peer.status().leader);
    const [batch, ...more] = named('coterie.batch');
    expect(more).toEqual([]);
    expect(batch!.links.map(({ context }) => context.spanId)).toEqual(puts.map(({ spanId }) => spanId));
    for (const { links } of spans) expect(links[0]!.context.spanId).toBe(batch!.spanContext().spanId);
  });

  test('continues the trace of add, addOp and addBulk in each attempt of the job', async () => {
    trace({ requireParentSpan: true });
    const options = { name: 'mail', attempts: 2, backoff: 0 };
    const queue = createQueue<string>(follower(), options);
    const added = {
      add: await request(() => queue.add('add')),
      addOp: await request(() => follower().txn({ success: [queue.addOp('addOp')] })),
      addBulk: await request(() => queue.addBulk([{ data: 'addBulk' }, { data: 'addBulk' }])),
    };
    const active: [string, api.SpanContext | undefined][] = [];
    const leader = network.peers.find((peer) => peer.status().role === 'leader')!;
    const worker = createQueue<string>(leader, options).process(({ data, attempt }) => {
      active.push([data, api.trace.getActiveSpan()?.spanContext()]);
      if (data === 'add' && attempt === 1) throw new RangeError('private');
    });
    await until('five attempts', async () => named('coterie.queue.process').length === 5 || undefined);
    await worker.close();

    const [adds, attempts] = [named('coterie.queue.add'), named('coterie.queue.process')];
    expect(adds.map((span) => span.spanContext().traceId)).toEqual(Object.values(added));
    const attributes = { 'messaging.system': 'coterie', 'messaging.destination.name': 'mail' };
    for (const span of adds) expect(span).toMatchObject({ kind: api.SpanKind.PRODUCER, attributes });
    for (const [data, context] of active) {
      const span = attempts.find((each) => each.spanContext().spanId === context?.spanId);
      const { traceId, spanId } = adds[Object.keys(added).indexOf(data)]!.spanContext();
      expect(span).toMatchObject({ kind: api.SpanKind.CONSUMER, attributes, parentSpanContext: { traceId, spanId } });
    }
    expect(attempts.flatMap((span) => span.attributes['error.type'] ?? [])).toEqual(['RangeError']);
  });

  test('follows writes that had to wait for capacity', async () => {
    trace();
    await using peer = await openPeer({
      name: 'q',
      dataDir: ':memory:',
      cluster: { id: 'q', solo: true },
      limits: { openOperations: 2 },
    });
    await request(() => Promise.all(Array.from({ length: 20 }, (_, i) => peer.put(`k${i}`, 'v'))));
    expect(new Set((await commits(20)).map((span) => span.parentSpanContext?.spanId)).size).toBe(20);
  });

  test.each([false, true])('records no value, and keys only on request: keys %s', async (keys) => {
    trace({ keys });
    await solo.put('the key', 'the value');
    await solo.get('the key');
    await expect(solo.add('the key', 1)).rejects.toThrow();
    await using service = createSingletons(solo).singleton('s', {
      fail: (text: string) => Promise.reject(new RangeError(text)),
    });
    await expect(service.call('fail', 'the value')).rejects.toThrow('the value');
    const recorded = exporter.getFinishedSpans().map(({ name, attributes, events, status }) => {
      return { name, attributes, events, status };
    });
    expect(JSON.stringify(recorded)).not.toContain('the value');
    expect(JSON.stringify(recorded).includes('the key')).toBe(keys);
    for (const name of ['coterie.singleton.call', 'coterie.singleton.serve'])
      expect(named(name)).toMatchObject([{ status: { code: 2 }, attributes: { 'error.type': 'RangeError' } }]);
    expect(named('coterie.add')[0]!.attributes['error.type']).toMatch(/^ERR_/);
  });

  test('keeps the sampling decision and the trace state of the caller', async () => {
    trace({ requireParentSpan: true });
    await using served = createSingletons(network.peers[0]!).singleton('sampled', {
      state: () => api.trace.getActiveSpan()?.spanContext().traceState?.get('vendor') ?? null,
    });
    await served.call('state');
    const service = createSingletons(network.peers[1]!).singleton<{ state(): string }>('sampled');
    const traceState = api.createTraceState('vendor=7');
    const unsampled = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), traceFlags: 0, traceState };
    const context = api.trace.setSpanContext(api.ROOT_CONTEXT, unsampled);
    expect(await api.context.with(context, () => service.call('state'))).toBe('7');
    expect(exporter.getFinishedSpans()).toEqual([]);
  });

  test('survives a span processor that throws', async () => {
    const fail = () => JSON.parse('{') as never;
    const spanProcessors = [{ onStart: () => undefined, onEnd: fail, forceFlush: fail, shutdown: fail }];
    trace({ tracerProvider: new NodeTracerProvider({ spanProcessors }) });
    await follower().put('processor', 'v');
    expect(await follower().get('processor')).toMatchObject({ value: 'v' });
    expect(exporter.getFinishedSpans()).toEqual([]);
  });

  test('ends the spans of running calls after close, then leaves no subscriber', async () => {
    const tracing = traceWithOpenTelemetry(api);
    const put = solo.put('closing', 'v');
    tracing.close();
    await put;
    expect(named('coterie.put')).toHaveLength(1);
    expect(channel.hasSubscribers).toBe(false);
  });

  test('refuses invalid arguments', () => {
    expect(() => traceWithOpenTelemetry(api.trace as never)).toThrow('import * as api');
    expect(() => traceWithOpenTelemetry(api, { key: true } as never)).toThrow('did you mean keys');
    expect(() => traceWithOpenTelemetry(api, { tracerProvider: {} as never })).toThrow('TracerProvider');
    expect(channel.hasSubscribers).toBe(false);
  });
});

test.each([false, true])('background work does not run in the request that started it: traced %s', async (traced) => {
  if (traced) trace();
  const storage = new AsyncLocalStorage<string>();
  const peer = await storage.run('request', async () => {
    const opened = await openPeer({ name: 'b', dataDir: ':memory:', cluster: { id: 'background', solo: true } });
    await opened.lease({ ttlMs: 300 });
    await createLocks(opened, { ttlMs: 1_000 }).mutex('l').acquire();
    createSingletons(opened).singleton('s', {});
    return opened;
  });
  await peer.put('k', 'v');
  // The exporter confirms each of the request's spans from a timer, which runs in that request.
  await provider.forceFlush();
  const contexts = new Set<string | undefined>();
  const hook = createHook({ before: () => void contexts.add(storage.getStore()) }).enable();
  await sleep(250);
  hook.disable();
  await peer.close();
  expect([...contexts]).toEqual([undefined]);
});
