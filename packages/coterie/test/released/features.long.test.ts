import { freePorts } from '@coterie/examples/free-ports';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import * as coterie from '../../src/index.js';
import { unpack } from '@coterie/test-support/archive';
import { describe as read } from './content.mjs';
import { seeFeatures } from './feature-state.mjs';
import { fixture, releasesWithJoins } from './released-build.mjs';

const features = {
  main: [1000, 's3cret'],
  gray: [50, 's3cret'],
  audit: { ok: true, sequence: 4 },
  unacknowledged: [3, 4, 5],
  daysLeft: [Infinity, 2, 1],
  permitsLeft: 1,
};

describe.each(releasesWithJoins)('configuration, topics, TTLs and members of %s', (release) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-features-'));
  beforeAll(() => unpack(fixture(release, 'data.br'), folder));
  afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

  test('a cluster that grew by joins opens whole, at new addresses', async () => {
    const names = ['a', 'b', 'c', 'learner'];
    const ports = await freePorts(names.length);
    const join = ports.map((port) => `ws://127.0.0.1:${port}`);
    const peers = await Promise.all(
      names.map((name, i) =>
        coterie.openPeer({
          name,
          dataDir: path.join(folder, 'grown', name),
          listen: { port: ports[i]!, host: '127.0.0.1' },
          cluster: { id: 'released', join },
          zone: `zone-${name}`,
        }),
      ),
    );
    onTestFinished(async () => {
      await Promise.all(peers.map((peer) => peer.close()));
    });
    await Promise.all(peers.map((peer) => peer.ready()));

    const state = JSON.parse(fs.readFileSync(path.join(folder, 'grown.json'), 'utf8'));
    for (const peer of peers) expect(await read(peer), peer.name).toEqual(state);
    const members = await peers[0]!.members.list();
    expect(members.map(({ name, voter, zone }) => [name, voter, zone]).sort()).toEqual(
      names.map((name) => [name, name !== 'learner', `zone-${name}`]),
    );
    expect(await seeFeatures(coterie, peers[3]!)).toEqual(features);
  });

  test('a backup of that cluster is restored with all of this data', async () => {
    const options = {
      name: 'x',
      dataDir: path.join(folder, 'restored'),
      cluster: { id: 'released', solo: true as const },
    };
    await coterie.restoreBackup(fs.createReadStream(path.join(folder, 'grown.backup')), options);
    await using peer = await coterie.openPeer(options);
    await peer.ready();
    expect(await seeFeatures(coterie, peer)).toEqual(features);
  });
});
