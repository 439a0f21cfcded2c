import { describeThrown, invalid, invalidWrite } from '@coterie/errors';
import type { DataDirPorts } from '@coterie/mvcc/parts';
import { MemoryStateMachine, type CommittedEntry, type NodeParts } from '@coterie/raft';
import { types } from 'node:util';
import type { StateMachineOptions } from './api.js';
import { FileSnapshots } from './file-snapshots.js';

interface Functions extends Pick<StateMachineOptions<unknown>, 'snapshot' | 'restore' | 'limits'> {
  apply(command: Buffer, entry: CommittedEntry): unknown;
}

/** A node's two ports over three functions. They get copies, so they cannot damage the log or a snapshot. */
export function durableMachine(
  own: Functions,
  disk: Pick<DataDirPorts, 'files' | 'dir' | 'defer'>,
  logStart: number,
): Pick<NodeParts, 'machine' | 'snapshots'> {
  const snapshots = new FileSnapshots(disk, logStart, own.limits?.snapshotBytes);
  const machine = new MemoryStateMachine<unknown>({
    initial: () => undefined,
    fold: (_state, command, entry) => own.apply(Buffer.from(command), entry),
    encode: () =>
      bytesOf(
        'the result of snapshot',
        named('snapshot', () => own.snapshot()),
      ),
    decode: (bytes) => named('restore', () => own.restore(Buffer.from(bytes))),
    snapshots,
    logStart,
    defer: disk.defer,
    checkpointEntries: own.limits?.snapshotEntries ?? 10_000,
    checkpointBytes: 64 << 20,
  });
  return { machine, snapshots };
}

/** Otherwise a bug of the application would be reported as a damaged disk. */
function named<T>(name: string, call: () => T): T {
  try {
    return call();
  } catch (cause) {
    throw invalid(name, `threw ${describeThrown(cause)}`, cause);
  }
}

/** `Buffer.from` alone would silently turn an array of objects into zeros. */
export function bytesOf(argument: string, value: unknown): Uint8Array {
  if (typeof value === 'string') return Buffer.from(value);
  if (types.isUint8Array(value)) return value;
  throw invalidWrite(argument, 'must be a string or a Uint8Array');
}
