import fs from 'node:fs';
import path from 'node:path';
import { foreignOwner } from '@coterie/peer/parts';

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
  const uid = foreignOwner(dataDir);
  if (uid === undefined) return undefined;
  return `no process hosts ${dataDir}, and root only attaches, because the data belongs to user ${uid}: start that user's application, or run this process as that user`;
}
