import { defaultCoreConfig } from '@coterie/raft';
import { replicatedLimits } from '@coterie/kv/commands';
import { diskCopies, MiB, msPerByte, putBytes, roundMs, type Capacities, type Capacity } from './draw-capacities.js';

/** A client's window, a snapshot's, a backup's, and the space that the log prepares per sync. */
const windows = { client: 8 * MiB, snapshot: MiB, backup: MiB, sync: MiB };
/** A result on its way to a client. */
const resultBytes = 100;

const worst = (machines: readonly Capacity[], of: keyof Capacity): number =>
  Math.max(...machines.map((machine) => machine[of]));

/**
 * A write on an idle cluster: to the leader and back, to the followers and back, and two syncs. A blocked process needs
 * an iteration each to send the write and to see its commit, and is half a slice away from the first. A blocked member
 * needs one more to pass the result to a client.
 */
export function commitMs({ members, clients, writers, blocked }: Capacities): number {
  const servesClient = writers.some((at) => at >= members.length && at !== blocked?.machine);
  const blockedMs = (servesClient ? 3.5 : 2.5) * (blocked?.sliceMs ?? 0);
  return 2 * worst([...members, ...clients], 'roundTripMs') + 2 * worst(members, 'syncMs') + blockedMs;
}

/** A round of a steady load or of periodic batches, once the windows are measured: about one commit, and its bytes. */
export function usualRoundMsMax(drawn: Capacities): number {
  const bytes = drawn.writers.length * drawn.values * (drawn.valueBytes + putBytes);
  // A sync may be in progress, and the log syncs again for each part that it prepares.
  const syncsMs = (1 + bytes / windows.sync) * worst(drawn.members, 'syncMs');
  return 1.5 * commitMs(drawn) + syncsMs + 2 * bytes * msPerByte(drawn) + 25;
}

/** The manual's bound for a small put beside a burst. */
export function smallPutMsMax(drawn: Capacities): number {
  return 3_000 + roundMs(drawn);
}

/**
 * Twice the time that the links, disks and windows allow for all bulk work. A burst is short, so the commits of its
 * slow start count too.
 */
export function bulkMsMax(drawn: Capacities, leader: number, copied: { join: number; backup: number }): number {
  const { members, clients, writers, values, valueBytes } = drawn;
  const [machines, latencyMs] = [[...members, ...clients], commitMs(drawn)];
  const each = values * (valueBytes + putBytes);
  const all = each * writers.length;
  const results = values * resultBytes * writers.filter((at) => at >= members.length).length;
  const joined = (at: number): number => (at === members.length - 1 ? copied.join : 0);
  // The leader writes the snapshot to a file too.
  const exported = (at: number): number => (at === leader ? copied.join : 0);
  const tripMs = worst(machines, 'roundTripMs');
  const leastMs = Math.max(
    (all * (members.length - 1) + results + copied.join + copied.backup) / members[leader]!.linkRate,
    ...members.map(({ linkRate }, at) => (all + joined(at)) / linkRate),
    ...members.map(
      ({ diskRate, syncMs }, at) =>
        (diskCopies * all + 2 * joined(at) + exported(at)) / diskRate + ((all + joined(at)) / windows.sync) * syncMs,
    ),
    ...writers.map((at) => Math.max(each, at < members.length ? 0 : values * resultBytes) / machines[at]!.linkRate),
    copied.backup / clients[0]!.linkRate,
    (all / defaultCoreConfig.maxInflightBytes) * (latencyMs / 2) + (copied.join / windows.snapshot) * tripMs,
    Math.max(each / windows.client, values / replicatedLimits.openOperations) * latencyMs,
    (copied.backup / windows.backup) * tripMs,
  );
  // A join takes a request, a change of the members, and the polls between them.
  return 2 * leastMs + 6 * (latencyMs + 25) + (drawn.join ? 2_000 + 6 * latencyMs : 0);
}
