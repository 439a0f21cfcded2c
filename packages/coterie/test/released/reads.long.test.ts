import { MemoryNetwork } from '@coterie/raft';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { openPeer, type Peer } from '../../src/index.js';
import { importRelease } from './import-release.js';
import { lastRelease } from './released-build.mjs';

const peers = { a: 'memory://a', b: 'memory://b', c: 'memory://c' };
const names = Object.keys(peers);

let root: string;
let openReleased: typeof openPeer;
beforeAll(async () => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-reads-'));
  openReleased = (await importRelease(lastRelease, root)).openPeer;
}, 60_000);
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

test.each([1, 2])(
  'reads are current under each leader, with %i of three on the last release',
  { timeout: 60_000 },
  async (old) => {
    const network = new MemoryNetwork();
    const members = await Promise.all(
      names.map((name, i) =>
        (i < old ? openReleased : openPeer)({
          name,
          dataDir: ':memory:',
          cluster: { id: 'reads', peers },
          transport: network.transport(),
        }),
      ),
    );
    onTestFinished(async () => {
      await Promise.all(members.map((member) => member.close()));
    });
    await Promise.all(members.map((member) => member.ready()));
    const writeAndRead = async (writer: Peer): Promise<void> => {
      for (let n = 0; n < 20; n++) {
        const { revision } = await writer.put('key', `${n}`);
        const entries = await Promise.all(members.map((member) => member.get('key')));
        for (const entry of entries) expect(entry?.modRevision).toBeGreaterThanOrEqual(revision);
      }
    };
    for (const to of names) {
      await Promise.all([members[0]!.transferLeadership({ to }), ...members.map(writeAndRead)]);
      await Promise.all(members.map(writeAndRead));
    }
  },
);
