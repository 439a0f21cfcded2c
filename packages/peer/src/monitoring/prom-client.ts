import { invalid } from '@coterie/errors';
import { checkMethods } from '@coterie/kv';
import type { Metric } from '../api/metrics.js';
import type { MonitoredPeer } from '../api/peer.js';
import { catalog } from '../metrics/catalog.js';
import { seriesOf } from './prometheus-text.js';
import { ExportedPeers, peersOf, type MetricsRegistration } from './sources.js';

/** The methods of a `prom-client` `Registry` that {@link registerPromClient} uses. */
export interface PromClientRegistry {
  registerMetric(metric: never): void;
  getSingleMetric(name: string): unknown;
  removeSingleMetric(name: string): void;
}

/** The peers of one registry. A registry accepts each name once, so they share its metric objects. */
class Collector {
  readonly peers: ExportedPeers;
  readonly metrics = new Map(Object.entries(catalog).map(([name, about]) => [name, this.#metric(name, about)]));
  #collecting: Promise<ReadonlyMap<string, Metric>> | undefined;

  constructor(registry: PromClientRegistry) {
    this.peers = new ExportedPeers(() => {
      for (const [name, metric] of this.metrics)
        if (registry.getSingleMetric(name) === metric) registry.removeSingleMetric(name);
    });
  }

  /** A registry asks all metrics at once, and they share one collection. */
  #collect(): Promise<ReadonlyMap<string, Metric>> {
    return (this.#collecting ??= this.peers.collect().finally(() => (this.#collecting = undefined)));
  }

  #metric(name: string, about: Pick<Metric, 'type' | 'help'>): object {
    const metric = {
      name,
      ...about,
      aggregator: 'first',
      reset: (): void => undefined,
      get: async (): Promise<object> => {
        const collected = (await this.#collect()).get(name);
        const values = (collected === undefined ? [] : seriesOf(collected)).map(({ suffix, labels, value }) =>
          suffix === '' ? { labels, value } : { metricName: name + suffix, labels, value },
        );
        // An OpenMetrics registry removes `_total` from `metric.name`, and appends it to each series.
        return { name: metric.name, ...about, aggregator: metric.aggregator, values };
      },
    };
    return metric;
  }
}

const collectors = new WeakMap<PromClientRegistry, Collector>();

/**
 * Adds the metrics of one or several peers to the application's `prom-client` registry. They are collected at each
 * scrape. It can be called again with the same registry for further peers.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also if other code has registered one of the names; ERR_CLOSED
 */
export function registerPromClient(
  peer: MonitoredPeer | readonly MonitoredPeer[],
  registry: PromClientRegistry,
): MetricsRegistration {
  const peers = peersOf(peer);
  checkMethods('registry', registry ?? null, ['registerMetric', 'getSingleMetric', 'removeSingleMetric']);
  const collector = collectors.get(registry) ?? new Collector(registry);
  collectors.set(registry, collector);
  const { metrics } = collector;
  for (const [name, metric] of metrics)
    if ((registry.getSingleMetric(name) ?? metric) !== metric)
      throw invalid('registry', `already has a metric named ${name}`);
  const registration = collector.peers.add(peers);
  for (const [name, metric] of metrics)
    if (registry.getSingleMetric(name) === undefined) registry.registerMetric(Object.assign(metric, { name }) as never);
  return registration;
}
