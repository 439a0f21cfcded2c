import type { BackupHeader } from '@coterie/mvcc';
import type { Destination } from './destinations/destination.js';

/** A complete backup at a destination. */
export interface StoredBackup {
  /** The name of its file or object. */
  readonly name: string;
  /** What `coterie verify` and `coterie restore` take. With the application's own destination, it is the name. */
  readonly address: string;
  /** The cluster's id and a random number. Each bootstrap, restore, forced recovery and rollback begins a history. */
  readonly history: string;
  /** When the data was read, in ms since the Unix epoch. */
  readonly wallMs: number;
  readonly revision: number;
  readonly keys: number;
}

/** The name says all of this, so that listing needs no download, no private key and no index that could be stale. */
export type NamedBackup = Omit<StoredBackup, 'address'>;

/** How many backups of a history stay. */
export interface Retention {
  readonly last: number;
  readonly daily: number;
}

const dayMs = 86_400_000;
const namePattern = /^([\w.-]+)_(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d\.\d{3}Z)_r(\d{1,16})_k(\d{1,16})\.backup(\.age)?$/;

/** Such as `shop-81723_2026-05-01T03-00-00.012Z_r5120_k300.backup.age`. Windows allows no colon. */
export function nameOf(header: BackupHeader, keys: number, encrypted: boolean, branch?: number): string {
  const { clusterId, uid, wallMs, revision } = header;
  const history = `${clusterId || 'store'}-${uid}${branch === undefined ? '' : `.${branch}`}`.replace(/[^\w.-]/g, '-');
  const time = new Date(wallMs).toISOString().replaceAll(':', '-');
  return `${history}_${time}_r${revision}_k${keys}.backup${encrypted ? '.age' : ''}`;
}

/** @returns undefined for any file that is not a scheduled backup */
export function parseName(name: string): NamedBackup | undefined {
  const [, history, hour, minute, second, revision, keys] = namePattern.exec(name) ?? [];
  const wallMs = Date.parse([hour, minute, second].join(':'));
  if (history === undefined || Number.isNaN(wallMs)) return undefined;
  return { name, history, wallMs, revision: Number(revision), keys: Number(keys) };
}

/** The backups by history, oldest first. Revisions decide, because the hosts' clocks may differ. */
export async function listBackups({ files, prefix }: Destination, signal: AbortSignal): Promise<StoredBackup[]> {
  return [...new Set(await files.list({ signal }))]
    .flatMap((name) => parseName(name) ?? [])
    .map((backup) => ({ ...backup, address: prefix + backup.name }))
    .sort((a, b) => a.history.localeCompare(b.history) || a.revision - b.revision || a.wallMs - b.wallMs);
}

const precedes = (a: NamedBackup, b: NamedBackup): boolean => a.history === b.history && a.revision < b.revision;

/** What may be deleted once `newest` is stored. Only days with a backup count, so an outage expires nothing. */
export function expired(listed: readonly NamedBackup[], newest: NamedBackup, keep: Retention): NamedBackup[] {
  const own = [newest, ...listed.filter((each) => precedes(each, newest)).reverse()];
  const days = new Set<number>();
  return own.filter(({ wallMs }, rank) => {
    const day = Math.floor(wallMs / dayMs);
    const isDaily = !days.has(day) && days.size < keep.daily;
    days.add(day);
    return rank >= keep.last && !isDaily;
  });
}

/** Whether an unfinished upload has no writer. Runs of one history never overlap, but another one may be alive. */
export function isAbandoned(name: string, current: NamedBackup): boolean {
  const upload = parseName(name);
  return upload !== undefined && (precedes(upload, current) || current.wallMs - upload.wallMs > dayMs);
}
