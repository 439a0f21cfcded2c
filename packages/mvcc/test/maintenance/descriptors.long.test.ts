import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { lacks } from '@coterie/test-support/requirements';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, test } from 'vitest';

const fresh = temporaryPaths();

test.skipIf(lacks('linux'))(
  'a store on LevelDB keeps working and loses no write after it repeatedly runs out of file descriptors',
  { timeout: 130_000 },
  async () => {
    const program = join(import.meta.dirname, 'descriptors-process.mjs');
    const args = ['-c', 'ulimit -n 128 && exec "$0" "$@"', process.execPath, program, fresh()];
    const { stdout } = await promisify(execFile)('sh', args, { timeout: 120_000 });
    expect(stdout).toContain('101');
  },
);
