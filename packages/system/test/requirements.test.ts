import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { has, lacks } from '@coterie/test-support/requirements';

afterEach(() => vi.restoreAllMocks());

it('prints each missing requirement once, with the name of the test file', () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  expect(lacks({ 'a disk': true })).toBe(false);
  expect(lacks({ 'a disk': true }, { 'a tape': false })).toBe(true);
  expect(lacks({ 'a tape': false })).toBe(true);
  expect(write.mock.calls).toEqual([[`${path.relative('.', import.meta.filename)}: skipping what needs a tape\n`]]);
});

/** The `f_type` of ext4, XFS, Btrfs, tmpfs and overlayfs, from statfs(2). */
const linuxFileSystems = [0xef53, 0x58465342, 0x9123683e, 0x01021994, 0x794c7630];
const isNative = linuxFileSystems.includes(fs.statfsSync(os.tmpdir()).type);

// A broken probe would skip tests everywhere, and no run would fail.
it.skipIf(lacks('linux', { 'a Linux file system for the temporary folder': isNative }))(
  'skips nothing for the system or the temporary folder on Linux',
  () => {
    const names = ['signals', 'shell', 'symlinks', 'permissions', 'openFileRemoval'] as const;
    expect(names.filter((name) => !has(name))).toEqual([]);
  },
);
