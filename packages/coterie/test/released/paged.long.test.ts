import { unpack } from '@coterie/test-support/archive';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { scheduleBackups } from '../../src/backups.js';
import { openPeer, restoreBackup } from '../../src/index.js';
import { describeTtlKeys, putTtlKeys } from './content.mjs';
import { fixture, releasesWithPages } from './released-build.mjs';

describe.each(releasesWithPages)('paged TTL keys and a scheduled backup of %s', (release) => {
  let folder: string;
  const at = (...names: string[]) => path.join(folder, ...names);
  const was = () => JSON.parse(fs.readFileSync(at('paged.json'), 'utf8'));
  const options = (name: string) => ({ name, dataDir: at(name), cluster: { id: 'released', solo: true as const } });
  const stored = () => fs.readdirSync(at('scheduled'));
  beforeEach(() => {
    folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-paged-'));
    unpack(fixture(release, 'data.br'), folder);
  });
  afterEach(() => fs.rmSync(folder, { recursive: true, force: true }));

  test('every key keeps its lease, also after the pages are changed', async () => {
    let expected = was().last;
    expect(expected).toHaveLength(2_100);
    for (const stride of [30, 7]) {
      await using peer = await openPeer(options('paged'));
      expect(await describeTtlKeys(peer)).toEqual(expected);
      await putTtlKeys(peer, stride);
      await peer.compact(peer.status().revision, { physical: true });
      expected = await describeTtlKeys(peer);
    }
  });

  test('the backup is restored', async () => {
    await restoreBackup(fs.createReadStream(at('scheduled', stored()[0]!)), options('restored'));
    await using peer = await openPeer(options('restored'));
    expect(await describeTtlKeys(peer)).toEqual(was().backedUp);
  });

  test('the schedule continues, and prunes that backup as part of the same history', async () => {
    const before = stored();
    expect(before).toHaveLength(1);
    await using peer = await openPeer(options('paged'));
    await scheduleBackups(peer, { to: at('scheduled'), schedule: '*/2 * * * * *', keep: { last: 1 } });
    await vi.waitFor(() => {
      expect(stored()).toHaveLength(1);
      expect(stored()).not.toEqual(before);
    }, 45_000);
  });
});
