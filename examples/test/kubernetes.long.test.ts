import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { hasDnsmasq } from '../src/kubernetes/dnsmasq.js';

const program = fileURLToPath(new URL('../dist/kubernetes/main.js', import.meta.url));

test.skipIf(lacks({ dnsmasq: hasDnsmasq }, 'loopbackAddresses')).each(['statefulset', 'deployment'])(
  'no put fails while a %s is deployed, rescheduled and scaled',
  async (manifest) => {
    const { stdout } = await promisify(execFile)(process.execPath, [program, manifest]);
    expect(stdout).toMatch(/scaling to 7: 7 members, 5 voters\n\w+: \d+ puts, 0 failed, slowest \d+ ms\n$/);
  },
  300_000,
);
