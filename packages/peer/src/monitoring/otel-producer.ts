import { systemWall } from '@coterie/system';
import type { Metric } from '../api/metrics.js';
import type { MonitoredPeer } from '../api/peer.js';
import { ExportedPeers, peersOf, type MetricsRegistration } from './sources.js';

/** A `MetricProducer` for the `metricProducers` option of an OpenTelemetry metric reader. */
export interface PeerMetricProducer {
  /**
   * Exports one or several peers until they close.
   * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_CLOSED
   */
  add(peer: MonitoredPeer | readonly MonitoredPeer[]): MetricsRegistration;
  /** Called by the reader. Resolves with the SDK's `CollectionResult`, a type that Coterie does not import. */
  collect(): Promise<never>;
}

/** The values of the SDK's enums `DataPointType`, `AggregationTemporality` and `ValueType`. */
const pointTypes = { histogram: 0, gauge: 2, counter: 3 } as const;
const cumulative = 1;
const double = 1;

type HrTime = readonly [seconds: number, nanoseconds: number];

/**
 * Creates a source of cumulative metrics for an OpenTelemetry reader, with real histograms. It starts without peers, so
 * that the SDK can be set up before any is open.
 */
export function createMetricProducer(): PeerMetricProducer {
  const peers = new ExportedPeers();
  const startTime = now();
  return {
    add: (peer) => peers.add(peersOf(peer)),
    collect: async () => {
      const collected = [...(await peers.collect())].filter(([, { samples }]) => samples.length > 0);
      const times = { startTime, endTime: now() };
      const metrics = collected.map(([name, metric]) => ({
        descriptor: { name, description: metric.help, unit: '', valueType: double },
        aggregationTemporality: cumulative,
        dataPointType: pointTypes[metric.type],
        ...(metric.type === 'counter' ? { isMonotonic: true } : {}),
        dataPoints: pointsOf(metric).map((point) => ({ ...times, ...point })),
      }));
      const scopeMetrics = metrics.length === 0 ? [] : [{ scope: { name: 'coterie' }, metrics }];
      // The reader replaces the resource with that of its provider.
      return { resourceMetrics: { resource: { attributes: {} }, scopeMetrics }, errors: [] } as never;
    },
  };
}

function pointsOf(metric: Metric): readonly object[] {
  if (metric.type !== 'histogram') return metric.samples.map(({ labels, value }) => ({ attributes: labels, value }));
  return metric.samples.map(({ labels, buckets, sum, count }) => {
    // OpenTelemetry's buckets are not cumulative.
    const totals = [...buckets.map((bucket) => bucket.count), count];
    const counts = totals.map((total, at) => total - (totals[at - 1] ?? 0));
    return { attributes: labels, value: { buckets: { boundaries: buckets.map(({ le }) => le), counts }, sum, count } };
  });
}

function now(): HrTime {
  const ms = systemWall.wallMs();
  return [Math.floor(ms / 1000), (ms % 1000) * 1e6];
}
