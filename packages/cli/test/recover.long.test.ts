import { openPeer } from 'coterie';
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-cli-'));
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

const bin = fileURLToPath(new URL('../../coterie/dist/cli/main.js', import.meta.url));

function coterie(...args: string[]): { readonly code: number | null; readonly out: string; readonly err: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [bin, ...args], { encoding: 'utf8', timeout: 60_000 });
  return { code: status, out: stdout, err: stderr };
}

test('inspect describes a directory, and recover changes it only with --yes, after which it opens', async () => {
  const dataDir = path.join(folder, 'solo');
  const options = { name: 'a', dataDir, cluster: { id: 'cli', solo: true } } as const;
  const peer = await openPeer(options);
  await peer.put('k', 'v');
  const busy = coterie('inspect', '--data-dir', dataDir);
  expect(busy.code).toBe(1);
  expect(busy.err).toMatch(/^ERR_DATA_DIR_IN_USE: /);
  await peer.close();

  const seen = coterie('inspect', '--data-dir', dataDir);
  expect(seen.code).toBe(0);
  expect(seen.out).toMatch(/member +a \(id 1\)/);
  const identity = fs.readFileSync(path.join(dataDir, 'IDENTITY'));
  const asked = coterie('recover', '--data-dir', dataDir);
  expect(asked.code).toBe(1);
  expect(asked.out).toContain('With --yes');
  expect(fs.readFileSync(path.join(dataDir, 'IDENTITY'))).toEqual(identity);
  const overflow = coterie('recover', '--data-dir', dataDir, '--bump-revisions', String(2 ** 52), '--yes');
  expect([overflow.code, overflow.err]).toEqual([1, expect.stringContaining('above the maximum')]);
  expect(fs.readFileSync(path.join(dataDir, 'IDENTITY'))).toEqual(identity);
  const done = coterie('recover', '--data-dir', dataDir, '--bump-revisions', '100', '--yes');
  expect([done.code, done.out]).toEqual([0, expect.stringContaining('Revisions continue from 102.')]);

  const again = await openPeer(options);
  expect(await again.get('k')).toMatchObject({ value: 'v' });
  await again.close();
});

test.each([[[]], [['frob', '--data-dir', 'x']]])('%j shows the usage', (args) => {
  const { code, err } = coterie(...args);
  expect(code).toBe(2);
  expect(err).toContain('coterie recover --data-dir DIR');
});

test.each([
  [['recover'], '--data-dir is missing'],
  [['inspect', '--data-dir='], '--data-dir is missing'],
  [['inspect', '--data-dir'], '--data-dir needs a value'],
  [['inspect', 'extra', '--data-dir', 'x'], 'coterie inspect --data-dir DIR'],
  [['inspect', '--data', 'x'], 'did you mean --data-dir?'],
  [['recover', '--data-dir', 'x', '--yes=no'], '--yes takes no value'],
])('%j is a usage error', (args, hint) => {
  const { code, out, err } = coterie(...args);
  expect([code, out]).toEqual([2, '']);
  expect(err).toMatch(/^ERR_INVALID_ARGUMENT: [^\n]+\n$/);
  expect(err).toContain(hint);
});
