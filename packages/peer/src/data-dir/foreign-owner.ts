import fs from 'node:fs';
import path from 'node:path';

/** The user who owns a directory's data, if this process is root and would create files that this user cannot use. */
export function foreignOwner(dataDir: string): number | undefined {
  try {
    const uid = fs.statSync(path.join(dataDir, 'store')).uid;
    if (uid === 0 || process.geteuid?.() !== 0) return undefined;
    // Some file systems, such as NFS with root_squash, give root's own files another owner.
    const probe = fs.mkdtempSync(path.join(dataDir, 'owner-'));
    const own = fs.statSync(probe).uid;
    fs.rmdirSync(probe);
    return own === uid ? undefined : uid;
  } catch {
    return undefined; // There is no data yet, or the attempt to lock it reports the same error.
  }
}
