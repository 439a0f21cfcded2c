import { checkMethods } from '@coterie/kv';
import { clearInterval, setInterval } from '@coterie/system';
import type { MetricLabels } from '../api/metrics.js';
import type { MonitoredPeer } from '../api/peer.js';
import { catalog } from '../metrics/catalog.js';
import { seriesOf } from './prometheus-text.js';
import { ExportedPeers, optionsOf, peersOf, type MetricsRegistration } from './sources.js';

/** Options of {@link registerOpenTelemetry}. */
export interface OpenTelemetryMetricsOptions {
  /** An OpenTelemetry `MeterProvider`. Default: the global one, even if it is set or replaced later. */
  meterProvider?: { getMeter(name: string): unknown } | undefined;
}

type Provider = NonNullable<OpenTelemetryMetricsOptions['meterProvider']>;
type Callback = (result: { observe(instrument: object, value: number, attributes: object): void }) => Promise<void>;

/** The part of an OpenTelemetry `Meter` that is used here. */
interface Meter {
  createObservableCounter(name: string, options: { description: string }): object;
  createObservableGauge(name: string, options: { description: string }): object;
  addBatchObservableCallback(callback: Callback, instruments: object[]): void;
  removeBatchObservableCallback(callback: Callback, instruments: object[]): void;
}

/** How often the global provider is looked up, in ms. The API has no event for a change. */
const lookupMs = 1000;

/** All 1.x copies of `@opentelemetry/api` share their state under this symbol, so none has to be imported. */
function globalProvider(): Provider | undefined {
  const registered = globalThis as Record<symbol, { readonly metrics?: Provider } | undefined>;
  return registered[Symbol.for('opentelemetry.js.api.1')]?.metrics;
}

/**
 * Reports the metrics of one or several peers through an OpenTelemetry meter provider, as observable instruments.
 *
 * The API has no observable histogram, so a histogram becomes the gauges `_bucket`, `_sum` and `_count`. The SDK
 * cannot delete a series, so a gauge of a removed member stays at 0. `createMetricProducer` has neither limitation.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_CLOSED
 */
export function registerOpenTelemetry(
  peer: MonitoredPeer | readonly MonitoredPeer[],
  opts?: OpenTelemetryMetricsOptions,
): MetricsRegistration {
  const { meterProvider } = optionsOf(opts, { meterProvider: true });
  if (meterProvider !== undefined) checkMethods('meterProvider', meterProvider, ['getMeter']);
  let provider: Provider | undefined;
  let detach: (() => void) | undefined;
  let timer: NodeJS.Timeout | undefined;
  const peers = new ExportedPeers(() => {
    clearInterval(timer);
    detach?.();
  });
  const registration = peers.add(peersOf(peer));
  const follow = (): void => {
    const next = meterProvider ?? globalProvider();
    if (next === provider) return;
    detach?.();
    [provider, detach] = [next, undefined];
    if (next !== undefined) detach = attach(next.getMeter('coterie') as Meter, peers);
  };
  follow();
  if (meterProvider === undefined) timer = setInterval(() => quietly(follow), lookupMs).unref();
  return registration;
}

/** An exception in a timer would end the application. */
function quietly(work: () => void): void {
  try {
    work();
  } catch {
    // The provider is unusable. Its replacement is tried when there is one.
  }
}

/** @returns a function that detaches the peers from the meter */
function attach(meter: Meter, peers: ExportedPeers): () => void {
  const byName = new Map<string, object>();
  for (const [name, { type, help: description }] of Object.entries(catalog)) {
    // Exporters for Prometheus append `_total` to a counter, and queries would then miss the parts of a histogram.
    const create = type === 'counter' ? 'createObservableCounter' : 'createObservableGauge';
    for (const suffix of type === 'histogram' ? ['_bucket', '_sum', '_count'] : [''])
      byName.set(name + suffix, meter[create](name + suffix, { description }));
  }
  let gauges = new Map<string, { readonly instrument: object; readonly labels: MetricLabels }>();
  const callback: Callback = async (result) => {
    const collected = await peers.collect();
    const gone = gauges;
    gauges = new Map();
    for (const [name, metric] of collected) {
      for (const { suffix, labels, value } of seriesOf(metric)) {
        const instrument = byName.get(name + suffix)!;
        result.observe(instrument, value, labels);
        if (metric.type === 'gauge') gauges.set(name + JSON.stringify(labels), { instrument, labels });
      }
    }
    // The SDK repeats the last value of a series forever. A removed member must not stay "down".
    for (const [key, { instrument, labels }] of gone) if (!gauges.has(key)) result.observe(instrument, 0, labels);
  };
  const instruments = [...byName.values()];
  meter.addBatchObservableCallback(callback, instruments);
  return () => meter.removeBatchObservableCallback(callback, instruments);
}
