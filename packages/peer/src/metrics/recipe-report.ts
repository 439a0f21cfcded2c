import type { HistogramValue, RecipeMeter } from '@coterie/kv';
import type { MetricLabels } from '../api/metrics.js';
import { catalog, type Readings } from './catalog.js';
import { recipeReadings } from './recipe-readings.js';

/** One series of a recipe's metric. Its first label names the queue, cron job, service, namespace or kind of lock. */
export interface Series {
  readonly name: keyof Readings;
  readonly sample: { readonly labels: MetricLabels; readonly value?: number } & Partial<HistogramValue>;
  /** For `queue_jobs`: the revision at which the jobs were counted. */
  readonly revision?: number | undefined;
}

/** What a process of a shared peer sends to the host: its gauges, and the increase of its counters and histograms. */
export interface RecipeReport {
  readonly sender: string;
  /** Rises with each report of a sender. */
  readonly sequence: number;
  readonly series: readonly Series[];
}

/** One connection to a host. */
export interface ReportReceiver {
  reportRecipes(report: RecipeReport, control: object): Promise<null>;
}

export const keyOf = ({ name, sample }: Series): string => name + JSON.stringify(sample.labels);

/** Adds `other` to a counter or histogram, or subtracts it. */
export function combine(series: Series, sign: 1 | -1, other: Series | undefined): Series {
  if (other === undefined) return series;
  const [{ labels, value, buckets, count, sum }, by] = [series.sample, other.sample];
  const add = (a = 0, b = 0): number => a + sign * b;
  if (buckets === undefined) return { ...series, sample: { labels, value: add(value, by.value) } };
  const added = buckets.map((bucket, at) => ({ le: bucket.le, count: add(bucket.count, by.buckets?.[at]?.count) }));
  return { ...series, sample: { labels, buckets: added, count: add(count, by.count), sum: add(sum, by.sum) } };
}

/**
 * Reports one process's recipes to whichever process hosts the peer. It sends increases and not totals, so the host
 * needs no counters per process, and a new host starts from zero.
 */
export class RecipeReporter {
  readonly #meter: RecipeMeter;
  readonly #sender: string;
  readonly #reported = new Map<string, Series>();
  #sequence = 0;
  #unanswered: RecipeReport | undefined;
  #lastHost: ReportReceiver | undefined;

  constructor(meter: RecipeMeter, sender: string) {
    this.#meter = meter;
    this.#sender = sender;
  }

  /** Resolves once the host has all that was counted before the call. Calls may overlap: the host drops duplicates. */
  async send(host: ReportReceiver): Promise<void> {
    if (this.#unanswered !== undefined) await this.#deliver(host, this.#unanswered);
    await this.#deliver(host, (this.#unanswered ??= this.#next(host)));
  }

  async #deliver(host: ReportReceiver, report: RecipeReport): Promise<void> {
    await host.reportRecipes(report, {});
    if (this.#unanswered === report) this.#unanswered = undefined;
  }

  #next(host: ReportReceiver): RecipeReport {
    const series = seriesOf(this.#meter).flatMap((now) => {
      if (catalog[now.name].type === 'gauge') return now;
      const before = this.#reported.get(keyOf(now));
      const isSame = before?.sample.value === now.sample.value && before?.sample.count === now.sample.count;
      // A new host also gets the unchanged series: Prometheus detects an increase only if it has seen the zero.
      if (isSame && host === this.#lastHost) return [];
      this.#reported.set(keyOf(now), now);
      return combine(now, -1, before);
    });
    this.#lastHost = host;
    return { sender: this.#sender, sequence: ++this.#sequence, series };
  }
}

function seriesOf(meter: RecipeMeter): readonly Series[] {
  return Object.entries(recipeReadings(meter)).flatMap(([name, samples]) =>
    samples.map((sample) => {
      const queue = name === 'coterie_queue_jobs' ? meter.queues.of(sample.labels['queue']!) : undefined;
      return { name: name as Series['name'], sample, revision: queue?.countsRevision };
    }),
  );
}
