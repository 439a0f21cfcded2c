import fs from 'node:fs';
import path from 'node:path';

/** The process that last took the directory's lock, for messages. */
export function holderOf(dataDir: string): string {
  try {
    return `process ${(JSON.parse(fs.readFileSync(path.join(dataDir, 'HOLDER'), 'utf8')) as { pid: number }).pid}`;
  } catch {
    return 'a process';
  }
}

/** Why this process must not host the peer: as root, it would create files that the data's owner cannot use. */
export function whyOnlyAttach(dataDir: string): string | undefined {
  try {
    const uid = fs.statSync(path.join(dataDir, 'store')).uid;
    if (uid === 0 || process.geteuid?.() !== 0) return undefined;
    // Some file systems, such as NFS with root_squash, give root's own files another owner.
    const probe = fs.mkdtempSync(path.join(dataDir, 'owner-'));
    const own = fs.statSync(probe).uid;
    fs.rmdirSync(probe);
    if (own === uid) return undefined;
    return `no process hosts ${dataDir}, and root only attaches, because the data belongs to user ${uid}: start that user's application, or run this process as that user`;
  } catch {
    return undefined; // There is no data yet, or the attempt to lock it reports the same error.
  }
}
