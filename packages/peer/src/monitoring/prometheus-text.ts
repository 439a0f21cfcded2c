import { invalid } from '@coterie/errors';
import type { Metric, MetricLabels, PeerMetrics } from '../api/metrics.js';
import { mergeMetrics } from './sources.js';

/** One line of the exposition format. */
export interface Series {
  /** Appended to the metric's name. */
  readonly suffix: '' | '_bucket' | '_sum' | '_count';
  readonly labels: MetricLabels;
  readonly value: number;
}

/** Flattens a metric: a histogram becomes its buckets, its sum and its count. */
export function seriesOf(metric: Metric): readonly Series[] {
  if (metric.type !== 'histogram') return metric.samples.map((sample) => ({ suffix: '', ...sample }));
  return metric.samples.flatMap(({ labels, buckets, sum, count }): Series[] => [
    ...[...buckets, { le: '+Inf', count }].map((bucket): Series => ({
      suffix: '_bucket',
      labels: { ...labels, le: String(bucket.le) },
      value: bucket.count,
    })),
    { suffix: '_sum', labels, value: sum },
    { suffix: '_count', labels, value: count },
  ]);
}

/**
 * Renders the results of `peer.metrics()` in the Prometheus text format, version 0.0.4.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function toPrometheusText(metrics: PeerMetrics | readonly PeerMetrics[]): string {
  const snapshots = [metrics].flat();
  if (snapshots.some((each) => typeof (each as Partial<PeerMetrics> | null)?.metrics !== 'object'))
    throw invalid('metrics', 'must be the result of `await peer.metrics()`, or an array of such results');
  const lines: string[] = [];
  for (const [name, metric] of mergeMetrics(snapshots)) {
    if (metric.samples.length === 0) continue;
    lines.push(`# HELP ${name} ${metric.help}\n# TYPE ${name} ${metric.type}\n`);
    for (const { suffix, labels, value } of seriesOf(metric)) {
      const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escape(text)}"`);
      lines.push(`${name}${suffix}{${pairs.join(',')}} ${value}\n`);
    }
  }
  return lines.join('');
}

function escape(text: string): string {
  return text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n');
}
