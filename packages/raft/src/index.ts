/**
 * Raft for Node.js: a pure core, a thin driver, and ports for storage, networking and time.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { MemoryNetwork, type TransportHandler } from '@coterie/raft';
 *
 * const network = new MemoryNetwork({ faults: { loss: 0.1 } });
 * const transport = network.transport();
 * const handler: TransportHandler = {
 *   self: { id: 1, name: 'a', address: 'memory:1' },
 *   clusterId: 'example',
 *   onMessages: () => undefined,
 *   onBytes: (from, bytes) => console.log(from, bytes.length),
 *   onSnapshot: () => Promise.reject(new Error('no snapshots here')),
 *   onUnreachable: () => undefined,
 * };
 * await transport.start(handler);
 * await transport.close();
 * ```
 */
export { decodeConfChange, encodeConfChange } from './core/conf-change.js';
export { defaultCoreConfig, validateCoreConfig } from './core/config.js';
export { RaftCore } from './core/core.js';
export type { NodeId, Term, Index, Entry, ConfState, SnapshotMeta, Message } from './core/messages.js';
export type {
  Role,
  HardState,
  AppendBatch,
  ReadState,
  Ready,
  ConfChangeStep,
  ConfChange,
  RefusalReason,
  ProposeResult,
  ProgressStatus,
  CoreStatus,
  Random,
  CoreConfig,
  CoreInit,
} from './core/ready.js';
export type { Trace, TraceConfChange, TraceEvent, TraceMessage, TraceName } from './core/trace-event.js';
export type { Clock, TurnScheduler, WallClock } from './ports/clock.js';
export type { CommandFilter } from './ports/command-filter.js';
export type { LoadedLog, LogStorage } from './ports/log-storage.js';
export type { RaftEvent, Observer, RaftNotice } from './ports/observer.js';
export type { SnapshotSource, SnapshotSink, SnapshotStore } from './ports/snapshot-store.js';
export type {
  CommittedEntry,
  MemberRecord,
  ClusterState,
  StateMachineHost,
  StateMachine,
} from './ports/state-machine.js';
export type {
  TransportPeer,
  UnreachableReason,
  LinkFaultReason,
  LinkFault,
  RequestTarget,
  TransportCaller,
  TransportHandler,
  Transport,
} from './ports/transport.js';
export { SystemClock, systemRandom, systemTurns, systemWall } from '@coterie/system';
export { MemoryLogStorage, type MemoryLogStorageOptions } from './memory/memory-log-storage.js';
export { MemoryNetwork, type MemoryNetworkOptions } from './memory/memory-network.js';
export {
  MemorySnapshotStore,
  type KeptSnapshot,
  type MemorySnapshotStoreOptions,
} from './memory/memory-snapshot-store.js';
export { MemoryStateMachine, type MemoryStateMachineOptions } from './memory/memory-state-machine.js';
export type { NetworkCounters, NetworkFaults } from './memory/network-faults.js';
export { foundingBatch } from './node/bootstrap.js';
export { clusterAtEnd, everybodyIn, forcedBatch } from './node/forced-recovery.js';
export { completeNodeOptions, defaultNodeOptions, type NodeOptions } from './node/options.js';
export type { OutagePort } from './ports/outage.js';
export type { NodeParts } from './node/node-parts.js';
export { RaftNode, type ChangeResult } from './node/raft-node.js';
export type { SubmitRefusal, SubmitResult } from './node/command-intake.js';
export type { ReadPolicy, ReadWaiter } from './node/reads.js';
