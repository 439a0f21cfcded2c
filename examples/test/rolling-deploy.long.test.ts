import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';

test.skipIf(lacks('signals'))(
  'no request fails while all replicas are replaced, and while each is killed',
  async () => {
    const program = fileURLToPath(new URL('../dist/rolling-deploy/main.js', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, [program]);
    expect(stdout).toMatch(/\n\d+ requests, 0 failed, \d+ retries, slowest \d+ ms\n$/);
    console.log(stdout.trim().split('\n').at(-1));
  },
);
