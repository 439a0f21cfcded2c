import { invalid } from '@coterie/errors';
import { checkOptionNames, kindOf } from '@coterie/kv';
import type { Metric, PeerMetrics } from '../api/metrics.js';
import type { MonitoredPeer } from '../api/peer.js';

/**
 * Validates the first argument of an exporter.
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function peersOf(given: MonitoredPeer | readonly MonitoredPeer[]): readonly MonitoredPeer[] {
  const peers = [...new Set([given].flat())];
  if (
    peers.length === 0 ||
    peers.some((peer) => typeof (peer as Partial<MonitoredPeer> | null)?.metrics !== 'function')
  )
    throw invalid(
      'peer',
      'must be a peer that openPeer() or openSharedPeer() has resolved with, or an array of such peers',
    );
  return peers;
}

/**
 * Validates an exporter's options.
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function optionsOf<T extends object>(given: T | undefined, known: Record<keyof T, true>): Partial<T> {
  if (given === undefined) return {};
  if (typeof given !== 'object' || given === null) throw invalid('options', `must be an object, not ${kindOf(given)}`);
  checkOptionNames('', given, known);
  return given;
}

/**
 * Merges the metrics of several peers, with the labels `cluster_id` and `peer` on every series. Of peers with equal
 * labels, such as a failed one and its replacement, the last counts: duplicate series would fail the whole scrape.
 */
export function mergeMetrics(snapshots: readonly PeerMetrics[]): ReadonlyMap<string, Metric> {
  const distinct = new Map(snapshots.map((each) => [JSON.stringify([each.clusterId, each.peer]), each]));
  const merged = new Map<string, Metric>();
  for (const { clusterId, peer, metrics } of distinct.values()) {
    for (const [name, metric] of Object.entries(metrics)) {
      const own = metric.samples.map((each) => ({ ...each, labels: { cluster_id: clusterId, peer, ...each.labels } }));
      merged.set(name, { ...metric, samples: [...(merged.get(name)?.samples ?? []), ...own] } as Metric);
    }
  }
  return merged;
}

/** An exporter's hold on its peers. */
export interface MetricsRegistration extends Disposable {
  /** Stops exporting. It happens automatically for each peer that closes. Idempotent. */
  close(): void;
}

/** The peers of one exporter. A peer stays until it closes, or until all its registrations have. */
export class ExportedPeers {
  /** The close hook of each peer of each registration. */
  readonly #hooks = new Map<Disposable, MonitoredPeer>();
  readonly #onEmpty: (() => void) | undefined;

  /** @param onEmpty called when the last peer has left */
  constructor(onEmpty?: () => void) {
    this.#onEmpty = onEmpty;
  }

  /** @throws CoterieError ERR_CLOSED if a peer is closed */
  add(peers: readonly MonitoredPeer[]): MetricsRegistration {
    const hooks: Disposable[] = [];
    const close = (): void => hooks.forEach((hook) => this.#remove(hook));
    try {
      for (const peer of peers) {
        const hook: Disposable = peer.onClose(() => this.#remove(hook));
        hooks.push(hook);
        this.#hooks.set(hook, peer);
      }
    } catch (error) {
      close();
      throw error;
    }
    return { close, [Symbol.dispose]: close };
  }

  /** Collects the metrics of all peers, and merges them as {@link mergeMetrics} does. */
  async collect(): Promise<ReadonlyMap<string, Metric>> {
    return mergeMetrics(await Promise.all([...new Set(this.#hooks.values())].map((peer) => peer.metrics())));
  }

  #remove(hook: Disposable): void {
    hook[Symbol.dispose]();
    if (this.#hooks.delete(hook) && this.#hooks.size === 0) this.#onEmpty?.();
  }
}
