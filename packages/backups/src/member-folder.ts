import type { Peer } from '@coterie/peer';
import type { BackupStatus } from '@coterie/peer/parts';
import type { Destination } from './destinations/destination.js';

/** The most members whose folders are remembered. Those that were removed or replaced drop out in time. */
const foldersMax = 32;

/** A directory as one member sees it. Other hosts may have another disk at the same path. */
export type MemberFolder = NonNullable<BackupStatus['folders']>[number];

/**
 * A member is known by its incarnation, because a replaced or restored one may keep its name, but has a new disk.
 *
 * @returns undefined if the destination is no directory
 */
export async function folderOf(
  peer: Pick<Peer, 'backup'> & Partial<Pick<Peer, 'diagnostics'>>,
  { checkMounted, prefix }: Destination,
  signal: AbortSignal,
): Promise<MemberFolder | undefined> {
  if (checkMounted === undefined) return undefined;
  const incarnation = (await peer.diagnostics?.({ signal }))?.incarnation;
  return incarnation === undefined ? undefined : { incarnation, path: prefix };
}

/** Whether the member's last successful backup went to this folder. */
export function isKnown(folder: MemberFolder, { folders = [] }: BackupStatus): boolean {
  return folders.some(({ incarnation, path }) => incarnation === folder.incarnation && path === folder.path);
}

/** The fields of the status that change after a successful backup to this folder. */
export function remembered(folder: MemberFolder, { folders = [] }: BackupStatus): BackupStatus {
  const others = folders.filter(({ incarnation }) => incarnation !== folder.incarnation);
  return { folders: [...others, folder].slice(-foldersMax) };
}
