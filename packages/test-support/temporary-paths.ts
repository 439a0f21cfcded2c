import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll } from 'vitest';

/** A directory for the tests of one file. It goes with the last of them. */
export function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'coterie-test-'));
  // Retries, because FUSE releases a closed file a moment later, and so may a virus scanner.
  afterAll(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
  return directory;
}

/** Gives paths in such a directory at which there is nothing yet. */
export function temporaryPaths(): () => string {
  const root = temporaryDirectory();
  let count = 0;
  return () => join(root, String(count++));
}
