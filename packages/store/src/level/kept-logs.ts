/*
 * LevelDB skips a log that it cannot open, and then deletes it with the checkpoints in it. So during an opening each
 * log has a second name, `kept-MANIFEST-LOG`, with the number of the MANIFEST that this opening creates.
 *
 * A kept log counts only while that MANIFEST is current and nothing was written since. So it never replaces newer data,
 * even of a release that ignores these files. Any newest part of the logs is safe to replay, which is why they are kept
 * newest first and removed oldest first.
 */
import { rmSync } from 'node:fs';
import { link, readFile, rename, writeFile } from 'node:fs/promises';
import { systemErrorCode } from '@coterie/wal';
import type { CheckedFiles } from './files/check-level-files.js';

const numberOf = (name: string): number => Number(/(\d+)\D*$/.exec(name)?.[1] ?? 0);
const oldestFirst = (names: readonly string[]): string[] => names.toSorted((a, b) => numberOf(a) - numberOf(b));

/** The logs of an interrupted opening, oldest first. */
export function pendingLogs({ name, names, logs, hasWrites }: CheckedFiles): readonly string[] {
  if (hasWrites || logs.length > 0) return [];
  return oldestFirst(names.filter((each) => each.startsWith(`kept-${numberOf(name)}-`)));
}

/**
 * The new names are durable in time, because LevelDB syncs the directory with its new MANIFEST.
 *
 * @returns a function that removes all kept logs, outdated ones included
 */
export async function keepLogs(
  directory: string,
  logs: readonly string[],
  files: CheckedFiles,
  checkInPlace: () => void,
): Promise<() => void> {
  const kept = files.names.filter((name) => name.startsWith('kept-'));
  for (const log of logs.toReversed()) {
    const name = `kept-${files.nextFile}-${numberOf(log)}`;
    checkInPlace();
    await link(`${directory}/${log}`, `${directory}/${name}`).catch(async (error: unknown) => {
      if (systemErrorCode(error) === 'EEXIST') return;
      // Not every file system has hard links.
      await writeFile(`${directory}/kept-copy`, await readFile(`${directory}/${log}`), { flush: true });
      await rename(`${directory}/kept-copy`, `${directory}/${name}`);
    });
    kept.push(name);
  }
  return () => oldestFirst(kept).forEach((name) => rmSync(`${directory}/${name}`, { force: true }));
}
