/** The parts of a member that {@link cannotGetSnapshot} reads. */
export interface SnapshotParty {
  readonly name: string;
  readonly machine: { readonly disk: { readonly capacityBytes: number }; readonly storeSlowness: number };
  readonly engine: {
    readonly replica?:
      { readonly node: { status(): { readonly firstIndex: number; readonly lastIndex: number } } } | undefined;
  };
}

/**
 * Whether this member needs a snapshot that the leader cannot create, because the leader is outside the healed core and
 * its disk is full or its store stalled. Such a leader still commits a quorum's writes and has nothing waiting for that
 * disk, so it is not replaced (docs/operations/integrity.md). A leader with a healthy disk must always provide the
 * snapshot.
 */
export function cannotGetSnapshot(
  { engine }: SnapshotParty,
  leader: SnapshotParty | undefined,
  core: ReadonlySet<string>,
): boolean {
  const log = leader?.engine.replica?.node.status();
  const own = engine.replica?.node.status();
  if (leader === undefined || log === undefined || own === undefined || core.has(leader.name)) return false;
  const { disk, storeSlowness } = leader.machine;
  return (disk.capacityBytes !== Infinity || storeSlowness > 1) && own.lastIndex < log.firstIndex - 1;
}
