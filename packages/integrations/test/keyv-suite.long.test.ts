// Keyv's published test suite. It is not a dev dependency, because it would install sqlite3, a native module that it
// does not use.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import Keyv from 'keyv';
import { Keyv as Keyv6 } from 'keyv6';
import * as vitest from 'vitest';
import { openPeer } from 'coterie';
import { KeyvCoterie } from 'coterie/keyv';

const suite = '@keyv/test-suite@2.1.2';
const sha512 = '3DizJxnIx4OSDSYsGoY8Z4KYYmYGfz97D/0AwPd2sMYTcdKcfumXCKBo4YAYgS32uFJRvqs8HUFHyg8noJ8AGA==';

type Tests = (runner: typeof vitest, keyv: typeof Keyv, store: () => KeyvCoterie) => void;

async function fetchSuite(): Promise<{ default: Tests; keyvIteratorTests: Tests }> {
  // Below node_modules, so that the suite finds the packages that it imports.
  const cwd = fileURLToPath(new URL('../../../node_modules/.cache/keyv-test-suite', import.meta.url));
  fs.mkdirSync(cwd, { recursive: true });
  const pack = ['pack', suite, '--silent', '--prefer-offline', '--pack-destination', '.'];
  // On Windows, npm is a batch file, which only a shell can start.
  const archive = execFileSync('npm', pack, { cwd, encoding: 'utf8', shell: process.platform === 'win32' }).trim();
  vitest.assert.equal(
    createHash('sha512')
      .update(fs.readFileSync(path.join(cwd, archive)))
      .digest('base64'),
    sha512,
  );
  execFileSync('tar', ['-xzf', archive], { cwd });
  return (await import(path.join(cwd, 'package/dist/index.js'))) as Awaited<ReturnType<typeof fetchSuite>>;
}

const published = await fetchSuite();
const peer = await openPeer({ name: 'one', dataDir: ':memory:', cluster: { id: 'keyv', solo: true } });
vitest.afterAll(() => peer.close());

// Some of the suite's tests expect a read to take less than a TTL of 100 ms.
vitest.describe.each([
  [5, Keyv],
  [6, Keyv6 as unknown as typeof Keyv],
])("Keyv's test suite with Keyv %i", { retry: 2 }, (version, keyv) => {
  // The suite is that of Keyv 5. Keyv 6 returns one result for each key, whatever the adapter.
  vitest.beforeEach(({ task, skip }) =>
    skip(version === 6 && task.name === '.deleteMany([keys]) with nonexistent keys resolves to false'),
  );
  const store = () => new KeyvCoterie(peer, { prefix: `${version}/` });
  published.default(vitest, keyv, store);
  published.keyvIteratorTests(vitest, keyv, store);
});
