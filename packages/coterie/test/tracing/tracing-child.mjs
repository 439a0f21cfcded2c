// A peer or a client with the OpenTelemetry SDK. The argument is a folder in which `coterie` resolves.
import * as api from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { createRequire } from 'node:module';
import path from 'node:path';
import { pathToFileURL } from 'node:url';

const resolve = createRequire(path.join(process.argv[2] ?? '', 'program.js')).resolve;
const coterie = await import(pathToFileURL(resolve('coterie')).href);

const exporter = new InMemorySpanExporter();
new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
const tracing = coterie.traceWithOpenTelemetry(api);

/** @type {any} */
let kv;
/** @type {any} */
let service;

/** Runs a function in a span of the application, and returns the trace id. @param {() => Promise<unknown>} work */
function request(work) {
  return api.trace.getTracer('test').startActiveSpan('request', async (span) => {
    await work();
    span.end();
    return span.spanContext().traceId;
  });
}

/** @type {Record<string, (...args: any[]) => unknown>} */
const calls = {
  open: async (options) => void (kv = await coterie.openPeer(options)),
  connect: async (options) => void (kv = await coterie.connect(options)),
  ready: () => kv.ready(),
  lead: async () => {
    if (kv.status().leader !== kv.name) await kv.transferLeadership({ to: kv.name });
  },
  leader: () => kv.status().leader,
  stopTracing: () => tracing.close(),
  put: (key, value) => request(() => kv.put(key, value)),
  get: async (key) => (await kv.get(key))?.value,
  serve: (name) => {
    service = coterie.createSingletons(kv).singleton(name, {
      add: async (/** @type {number} */ n, /** @type {any} */ call) => (await call.kv.add('sum', n)).value,
    });
  },
  unserve: () => service.close(),
  call: (name) => request(() => coterie.createSingletons(kv).singleton(name).call('add', 1)),
  spans: () =>
    exporter.getFinishedSpans().map((span) => ({
      name: span.name,
      traceId: span.spanContext().traceId,
      id: span.spanContext().spanId,
      parent: span.parentSpanContext?.spanId,
      pid: process.pid,
    })),
};

process.on('message', (/** @type {{ id: number, call: string, args: unknown[] }} */ { id, call, args }) => {
  Promise.resolve()
    .then(() => calls[call]?.(...args))
    .then(
      (result) => process.send?.({ id, result }),
      (error) => process.send?.({ id, error: { message: String(error), code: error.code } }),
    );
});
process.on('disconnect', () => process.exit());
