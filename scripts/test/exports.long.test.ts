import { exportedNames, type ExportedNames } from '@coterie/test-support/exported-names';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { publicNames } from '../released/public-names.mjs';
import { checkout, installRelease, lastRelease } from '../../packages/coterie/test/released/released-build.mjs';

/**
 * The public names that the next release adds, as `import path: name`. Add only what the manual shows, and the
 * types that this needs. Empty the list when that release is stored.
 */
const additions: string[] = ['coterie: Jsonified', 'coterie/raft: OutagePort', '@coterie/raft: OutagePort'];

function namesOf(release: string): ExportedNames {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-exports-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  installRelease(release, folder);
  return exportedNames(path.join(folder, 'node_modules'));
}

function addedNames(was: ExportedNames, now: ExportedNames): string[] {
  const released = new Set(publicNames(was));
  return publicNames(now).filter((name) => !released.has(name));
}

test('every public name is released or a listed addition', () => {
  const now = exportedNames(path.join(checkout, 'node_modules'));
  expect(addedNames(namesOf(lastRelease), now).sort()).toEqual(additions.toSorted());
});

test('it notices a helper that has become public', () => {
  const was = namesOf(lastRelease);
  const now = { ...was, '@coterie/mvcc': { ...was['@coterie/mvcc'], helper: [] } };
  expect(addedNames(was, now)).toEqual(['@coterie/mvcc: helper']);
});
