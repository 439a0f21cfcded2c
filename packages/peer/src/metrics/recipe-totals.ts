import { metricNamesMax } from '@coterie/kv';
import { catalog, sample, type Readings } from './catalog.js';
import { combine, keyOf, type RecipeReport, type Series } from './recipe-report.js';

/** A repeated report is recognized until this many other processes have reported. The socket admits no more at once. */
export const sendersMax = 4_096;

/** The gauges that end with their process, and how the values of two processes merge. */
const liveGauges: Partial<Record<Series['name'], (a: number, b: number) => number>> = {
  coterie_lock_waiters: (a, b) => a + b,
  coterie_cron_suspended: Math.max,
  coterie_config_version: Math.min,
  coterie_config_stale: Math.max,
};

/** The recipe metrics of all processes of a shared peer. The processes push them, so a scrape waits for none. */
export class RecipeTotals {
  /** Counters, histograms and `queue_jobs`, which outlive the process that reported them. */
  readonly #lasting = new Map<string, Series>();
  readonly #names = new Map<string, Set<string>>();
  readonly #liveByConnection = new Map<object, readonly Series[]>();
  /** The last sequence number of each sender, least recent first. */
  readonly #sequences = new Map<string, number>();

  add(connection: object, { sender, sequence, series }: RecipeReport): void {
    if (sequence <= (this.#sequences.get(sender) ?? 0)) return;
    this.#sequences.delete(sender);
    this.#sequences.set(sender, sequence);
    if (this.#sequences.size > sendersMax) this.#sequences.delete(this.#sequences.keys().next().value!);
    const live: Series[] = [];
    // A newer release may report metrics that this one does not have.
    for (const each of series.filter(({ name }) => Object.hasOwn(catalog, name))) {
      if (each.name in liveGauges) live.push(each);
      else this.#keep(each);
    }
    this.#liveByConnection.set(connection, live);
  }

  disconnect(connection: object): void {
    this.#liveByConnection.delete(connection);
  }

  read(): Readings {
    const merged = new Map(this.#lasting);
    const names = new Map<string, Set<string>>();
    for (const each of [...this.#liveByConnection.values()].flat()) {
      const [{ labels, value = 0 }, other] = [each.sample, merged.get(keyOf(each))?.sample.value];
      const both = other === undefined ? value : liveGauges[each.name]!(value, other);
      if (withinLimit(each, names) === each) merged.set(keyOf(each), { ...each, sample: sample(both, labels) });
    }
    const readings: Record<string, Series['sample'][]> = {};
    for (const each of merged.values()) (readings[each.name] ??= []).push(each.sample);
    // The application may change what `metrics()` returns.
    return structuredClone(readings);
  }

  #keep(given: Series): void {
    const series = withinLimit(given, this.#names);
    const kept = this.#lasting.get(keyOf(series));
    if (series.revision === undefined) this.#lasting.set(keyOf(series), combine(series, 1, kept));
    else if (series === given && series.revision >= (kept?.revision ?? 0)) this.#lasting.set(keyOf(series), series);
  }
}

/** Each process limits its own names, but every new process may bring others. Those over the limit are renamed. */
function withinLimit(series: Series, namesByLabel: Map<string, Set<string>>): Series {
  const [label, name] = Object.entries(series.sample.labels)[0]!;
  const names = namesByLabel.get(label) ?? new Set();
  if (names.size < metricNamesMax && name !== '(other)') namesByLabel.set(label, names.add(name));
  if (names.has(name)) return series;
  return { ...series, sample: { ...series.sample, labels: { ...series.sample.labels, [label]: '(other)' } } };
}
