import { streamBackup, type Client } from '@coterie/client';
import { readAll } from '@coterie/mvcc';
import type { Command } from '../command.js';
import { exitCodes, fail, printError } from '../errors.js';
import { consistencyOf } from '../quantities.js';
import type { Status } from '../quorum.js';
import { onInterruption } from '../system-process.js';
import { openTarget, type BackupTarget } from './backup-target.js';
import { withProgress } from './progress-bar.js';
import { summaryText, verified } from './verify.js';

/** A backup cannot move to another member, so it outlasts a pause of its member that other commands would not. */
const keepAliveMs = 30_000;

export const backup: Command = async ({ operands: [file = ''], options, out, connect }) => {
  const consistency = consistencyOf(options);
  const { client, kv } = await connect(keepAliveMs);
  // Unlike the backup itself, a read respects --timeout, and moves the client to a member that has a leader.
  await kv.range({ all: true }, { limit: 1, keysOnly: true, consistency });
  using interruption = onInterruption();
  await using target = await openTarget(file);
  const { signal } = interruption;
  try {
    const chunks = readAll(streamBackup(client, { consistency, signal }), { signal });
    const summary = await verified(withProgress('Backing up', await liveBytes(client), copiedTo(target, chunks)));
    await target.commit();
    const text = `Backed up ${summaryText(summary)}`;
    if (target.isStandardOutput) printError(`${text}.`);
    else await out.line([`${text} to ${file}.`], { file, ...summary });
    return exitCodes.success;
  } catch (error) {
    if (!signal.aborted) throw error;
    return fail('The backup was interrupted.', interruption.exitCode);
  }
};

async function* copiedTo(target: BackupTarget, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    await target.write(chunk);
    yield chunk;
  }
}

/** The usage of the store-wide quota, which is close to the size of a backup. */
async function liveBytes(client: Client): Promise<number | undefined> {
  const { quotas } = (await client.status()) as unknown as Status;
  return quotas?.find(({ prefix }) => prefix === '')?.used;
}
