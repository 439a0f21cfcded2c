import { readBackup } from '@coterie/mvcc/parts';
import type { BackupHeader } from '@coterie/mvcc';
import type { Command } from '../command.js';
import { escapeControls } from '../text-encoding.js';
import { withBackup } from './backup-source.js';
import { sizeText } from './progress-bar.js';

/** What a verified backup contains. */
export interface Summary extends BackupHeader {
  readonly keys: number;
  readonly bytes: number;
}

/** Reads a whole backup, and checks all of it. @throws CoterieError ERR_CORRUPT; what `chunks` throws */
export async function verified(chunks: AsyncIterable<Uint8Array>): Promise<Summary> {
  let [bytes, keys] = [0, 0];
  let header: BackupHeader | undefined;
  async function* counted(): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      bytes += chunk.length;
      yield chunk;
    }
  }
  for await (const part of readBackup(counted())) {
    if (part.kind === 'state') header = part.header;
    else if (part.kind === 'end') keys = part.keys;
  }
  return { ...header!, keys, bytes };
}

export const keysText = (keys: number): string => `${keys} ${keys === 1 ? 'key' : 'keys'}`;

/** Such as `12 keys of cluster 'orders' at revision 40 (1.5 kB)`. */
export function summaryText({ source, clusterId, revision, keys, bytes }: Summary): string {
  const origin = source === 'store' ? 'a single-process store' : `cluster '${escapeControls(clusterId)}'`;
  return `${keysText(keys)} of ${origin} at revision ${revision} (${sizeText(bytes)})`;
}

export const verify: Command = ({ out, ...request }) =>
  withBackup('Verifying', request, async (chunks, _, { file }) => {
    const summary = await verified(chunks);
    const taken = new Date(summary.wallMs).toJSON();
    await out.line([`The backup is intact: ${summaryText(summary)}, taken at ${taken}.`], { file, ...summary });
  });
