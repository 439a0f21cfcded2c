import type { HistogramValue } from '@coterie/kv';

/** The labels that distinguish the series of one metric. */
export type MetricLabels = Readonly<Record<string, string>>;

/** A counter or a gauge. A counter only rises, from 0 when the peer opens. */
export interface ValueMetric {
  readonly type: 'counter' | 'gauge';
  readonly help: string;
  readonly samples: readonly { readonly labels: MetricLabels; readonly value: number }[];
}

/** A distribution of durations, in seconds, since the peer opened. */
export interface HistogramMetric {
  readonly type: 'histogram';
  readonly help: string;
  readonly samples: readonly (HistogramValue & { readonly labels: MetricLabels })[];
}

/** One metric with all its series. It has no samples where it does not apply, such as certificates without TLS. */
export type Metric = ValueMetric | HistogramMetric;

/** The metrics of one peer at one moment, as plain JSON data. `docs/operations/monitoring.md` lists them. */
export interface PeerMetrics {
  /** Exporters add it to every series as the label `cluster_id`. */
  readonly clusterId: string;
  /** The peer's name. Exporters add it to every series as the label `peer`. */
  readonly peer: string;
  /** By Prometheus name, such as `coterie_proposals_total`. */
  readonly metrics: Readonly<Record<string, Metric>>;
}
