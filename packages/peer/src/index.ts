/**
 * A cluster member's lifecycle (open, join, serve, close) and the offline tools for its data directory. Applications
 * import it from `coterie`, which adds the recipes.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { openPeer } from '@coterie/peer';
 *
 * const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'example', solo: true } });
 * await peer.put('greeting', 'hello');
 * await peer.close();
 * ```
 */
export { restoreBackup, type RestoreOptions } from './offline/restore-backup.js';
export type { Logger } from '@coterie/kv';
export type { Access, ClientAccount, ClientRole } from './options/client-accounts.js';
export { closeOnSignals, type CloseOnSignalsOptions } from './signals/close-on-signals.js';
export {
  engineSurface,
  type Engine,
  type MemberInfo,
  type PeerDiagnostics,
  type PeerProblem,
  type PeerRole,
  type PeerState,
  type PeerStatus,
  type ProblemReason,
  type QuotaInfo,
  type RebuildStatus,
} from './api/engine.js';
export { OpenResponses } from './signals/open-responses.js';
export { SocketTracker } from './signals/socket-tracker.js';
export { prepareSharedPeer, tryHostPeer } from './host-peer.js';
export { openPeer, openPeerEngine } from './open-peer.js';
export type { DiscoveryService } from './options/discovery-options.js';
export type { AutopilotOptions } from './options/autopilot-options.js';
export type {
  ClusterOptions,
  ListenOptions,
  PeerOptions,
  ReplicaOptions,
  ThreadOptions,
} from './options/peer-options.js';
export type { Members, MonitoredPeer, Peer, PeerClosed, Quotas } from './api/peer.js';
export { memberCalls, type MemberChange } from '@coterie/session';
export { PeerHandle } from './calls/peer-handle.js';
export {
  inspectDataDir,
  recoverCluster,
  type RecoverOptions,
  type RecoveredCluster,
} from './offline/recover-cluster.js';
export type { RecoveryReport } from './offline/recover-storage.js';
export type { DataDirReport, SurveyedMember } from './offline/read-data-dir.js';
export type { HistogramMetric, Metric, MetricLabels, PeerMetrics, ValueMetric } from './api/metrics.js';
export { createHttpHandler, type HttpHandler, type HttpHandlerOptions } from './monitoring/http-handler.js';
export { registerOpenTelemetry, type OpenTelemetryMetricsOptions } from './monitoring/otel-instruments.js';
export { createMetricProducer, type PeerMetricProducer } from './monitoring/otel-producer.js';
export { registerPromClient, type PromClientRegistry } from './monitoring/prom-client.js';
export { toPrometheusText } from './monitoring/prometheus-text.js';
export type { MetricsRegistration } from './monitoring/sources.js';
