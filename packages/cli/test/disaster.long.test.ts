import { freePort } from '@coterie/examples/free-ports';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { secret } from './command.js';
import { servedMembers } from './served-members.js';

/** The size of the store. The full run is `BACKUP_MB=500`. */
const megabytes = Number(process.env['BACKUP_MB'] ?? 10);
/** Garbage that awaits collection makes the peak vary by tens of MB. */
const growthBytesMax = 96e6;

const script = String.raw`
set -euo pipefail
trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT
trap 'exit 1' TERM
coterie() { "$NODE" "$MAIN" "$@"; }
measured() { PEAK="$1-$2" "$NODE" --import ./peak.mjs "$MAIN" "$1" "$2" $3; }
serve() { for name in a b c; do "$NODE" "$MAIN" serve --name $name --peers $PEERS > $name.out 2>> $name.log & done; }
ready() { for name in a b c; do until grep -q 'is ready' $name.out; do sleep 0.2; done; done; }
write() { for i in $(seq $1 $2); do head -c 1000000 /dev/urandom | coterie put blob/$i - --timeout 1m; done; }
digest() { coterie range --all --timeout 1m | cksum; }

serve; ready
write 1 $((MB / 5)) > /dev/null
measured backup small ''; measured verify small ''; measured restore small '--data-dir trial'
write $((MB / 5 + 1)) $MB > /dev/null
digest > before
measured backup large ''

kill -9 $(jobs -p); wait || true
rm -r a.coterie b.coterie c.coterie *.out

measured verify large ''; measured restore large '--name a'
serve; ready
digest > after
coterie range --all --keys | wc -l > keys
until [ "$(coterie members | grep -cE 'leader|voter')" = 3 ]; do sleep 1; done
# The restored member stops, so the other two must have all data.
kill $(jobs -p | head -1); wait $(jobs -p | head -1)
digest > copied
`;

const { directory } = servedMembers();
const timeout = 120_000 + megabytes * 4_000;

test.skipIf(lacks('bash'))('a cluster is backed up, destroyed and restored from a shell', { timeout }, async () => {
  const cwd = directory();
  const urls = [await freePort(), await freePort(), await freePort()].map((port) => `ws://127.0.0.1:${port}`);
  fs.writeFileSync(
    path.join(cwd, 'peak.mjs'),
    `import fs from 'node:fs';
    process.on('exit', () => fs.writeFileSync(process.env.PEAK, String(process.resourceUsage().maxRSS * 1024)));`,
  );
  const env = {
    ...{ PATH: process.env['PATH'], NODE: process.execPath, MB: String(megabytes) },
    MAIN: fileURLToPath(new URL('../../coterie/dist/cli/main.js', import.meta.url)),
    PEERS: urls.map((url, at) => `${'abc'[at]!}=${url}`).join(),
    ...{ COTERIE_URLS: urls.join(), COTERIE_CLUSTER: 'orders', COTERIE_SECRET: secret },
  };
  await promisify(execFile)('bash', ['-c', script], { cwd, env, timeout: timeout - 5_000 });
  const read = (name: string): string => fs.readFileSync(path.join(cwd, name), 'utf8');
  expect(Number(read('keys'))).toBe(megabytes);
  expect([read('after'), read('copied')]).toEqual([read('before'), read('before')]);
  expect(fs.statSync(path.join(cwd, 'large')).size).toBeGreaterThan(megabytes * 1e6);
  for (const command of ['backup', 'verify', 'restore']) {
    const [small, large] = [Number(read(`${command}-small`)), Number(read(`${command}-large`))];
    console.log(
      `${command}: ${Math.round(small / 1e6)} MB at a fifth, ${Math.round(large / 1e6)} MB at ${megabytes} MB`,
    );
    expect.soft(large - small, command).toBeLessThan(growthBytesMax);
  }
});
