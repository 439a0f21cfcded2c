import type { Store } from '@coterie/store';
import type { SnapshotSink, Transport } from '@coterie/raft';
import type { MemberLog } from '@coterie/peer/parts';
import { through } from './through.js';

/** Runs the action at a failpoint. A planned fault may kill the process before or after it. */
export type Pass = <T>(point: string, act: () => T) => T;

/**
 * The points at which a process can be killed: before, during and after each significant disk operation, and at the
 * boundaries between log, core, state and network. Each is named `subject.operation`.
 */
export const failpoints = {
  /** Reached only while a directory starts, joins or installs a snapshot, so the process is restarted to reach them. */
  starting: [
    'identity.mkdir',
    'identity.open',
    'identity.write',
    'identity.sync',
    'identity.close',
    'identity.rename',
    'identity.syncDirectory',
    'identity.readFile',
    'member.erase',
    'member.identity',
    'wal.mkdir',
    'wal.readdir',
    'wal.read',
    'segment.rename',
    'current.mkdir',
    'current.open',
    'current.write',
    'current.sync',
    'current.close',
    'current.rename',
    'current.syncDirectory',
    'current.readdir',
    'current.readFile',
    'history.mkdir',
    'history.readdir',
    'kv.open',
    'kv.read',
    'log.open',
    'log.load',
    'store.open',
  ],
  /** Reached repeatedly. */
  running: [
    'wal.open',
    'wal.write',
    'wal.datasync',
    'wal.close',
    'wal.unlink',
    'wal.syncDirectory',
    'segment.open',
    'segment.write',
    'segment.datasync',
    'segment.rename',
    'history.open',
    'history.write',
    'history.datasync',
    'history.close',
    'history.unlink',
    'history.syncDirectory',
    'kv.write',
    'kv.sync',
    'log.append',
    'log.durable',
    'log.release',
    'transport.send',
    'transport.control',
    'store.commit',
    'store.applied',
    'store.durable',
    'raft.role',
    'raft.conf',
    'raft.applied',
  ],
  /** Reached during a snapshot transfer. */
  snapshots: [
    'export.open',
    'export.write',
    'export.read',
    'export.close',
    'export.unlink',
    'kv.destroy',
    'transport.snapshot',
    'store.export',
    'store.receive',
    'store.install',
    'sink.write',
    'sink.commit',
    'raft.snapshot',
  ],
} as const;

/** Wraps a log with a failpoint at each of the driver's calls. */
export function failingLog(log: MemberLog, pass: Pass): MemberLog {
  return through(log, {
    load: () => pass('log.load', () => log.load()),
    loadEnd: (pause) => pass('log.load', () => log.loadEnd!(pause)),
    append: (batch, done) => {
      pass('log.append', () => {
        log.append(batch, (error) => pass('log.durable', () => done(error)));
      });
    },
    release: (position) => pass('log.release', () => log.release(position)),
  });
}

/**
 * Wraps a store with a failpoint at each step of apply, checkpoints and snapshots.
 *
 * @param checkpointed called with the index of every durable checkpoint
 */
export function failingStore(store: Store, pass: Pass, checkpointed: (index: number) => void): Store {
  return through(store, {
    attach: (host) => {
      const onCheckpoint: typeof host.checkpointed = (state) => {
        checkpointed(state.appliedIndex);
        host.checkpointed(state);
      };
      store.attach(through(host, { checkpointed: onCheckpoint }));
    },
    commit: (change) => pass('store.commit', () => store.commit(change)),
    entryApplied: (index, bytes) => pass('store.applied', () => store.entryApplied(index, bytes)),
    logDurable: (index) => pass('store.durable', () => store.logDurable(index)),
    openSnapshot: () => pass('store.export', () => store.openSnapshot()),
    receiveSnapshot: (meta) =>
      pass('store.receive', () => store.receiveSnapshot(meta)).then((sink) => failingSink(sink, pass)),
    installSnapshot: (meta) => pass('store.install', () => store.installSnapshot(meta)),
  });
}

/** Wraps a transport with a failpoint at each send. */
export function failingTransport(transport: Transport, pass: Pass): Transport {
  return through(transport, {
    send: (to, messages) => pass('transport.send', () => transport.send(to, messages)),
    sendBytes: (to, bytes) => pass('transport.control', () => transport.sendBytes(to, bytes)),
    sendSnapshot: (to, meta, source, options) =>
      pass('transport.snapshot', () => transport.sendSnapshot(to, meta, source, options)),
  });
}

function failingSink(sink: SnapshotSink, pass: Pass): SnapshotSink {
  return through(sink, {
    write: (chunk) => pass('sink.write', () => sink.write(chunk)),
    commit: () => pass('sink.commit', () => sink.commit()),
  });
}
