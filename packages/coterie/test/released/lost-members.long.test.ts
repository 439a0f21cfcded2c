// `five-members.br` has the members `a` to `e` of one static list, which 0.2.0 closed at feature level 4.
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { unpack } from '@coterie/test-support/archive';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, onTestFinished, test } from 'vitest';
import * as current from '../../src/index.js';
import { importRelease, type Build } from './import-release.js';
import { fixture, releasesWithBuilds } from './released-build.mjs';

const newPath = temporaryPaths();
const patience = { timeoutMs: 30_000 };

type Open = (build: Build, name: string, disk?: string) => Promise<current.Peer>;

/** Returns a function that opens a member of one static list, by default on the disk of its name, until it is ready. */
async function listed(names: string, folder: string): Promise<Open> {
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.split('').map((name, at) => [name, `ws://127.0.0.1:${ports[at]}`]));
  return async (build, name, disk = name) => {
    const [dataDir, port] = [path.join(folder, disk), ports[names.indexOf(name)]!];
    const peer = await build.openPeer({ name, dataDir, listen: { port }, cluster: { id: 'lost', peers } });
    onTestFinished(() => peer.close());
    await peer.ready(patience);
    return peer;
  };
}

const votersOf = (peer: current.Peer): string[] =>
  peer
    .status()
    .members.map(({ name, voter }) => (voter ? name : `${name}?`))
    .sort();

test.each(releasesWithBuilds)(
  'under a leader of %s, a member with a new disk is ready only when it votes',
  async (release) => {
    const released = await importRelease(release, newPath());
    const open = await listed('abc', newPath());
    const [, , c] = await Promise.all([open(released, 'a'), open(released, 'b'), open(released, 'c')]);
    await c.close();
    expect(votersOf(await open(current, 'c', 'new'))).toEqual(['a', 'b', 'c']);
  },
);

test('a directory of 0.2.0 whose member was down while a lost one was removed still serves', async () => {
  const folder = newPath();
  unpack(fixture('3e28487', 'five-members.br'), folder);
  const open = await listed('abcde', folder);
  const [a] = await Promise.all([open(current, 'a'), open(current, 'b'), open(current, 'c')]);
  await a.members.remove('e', patience);
  const d = await open(current, 'd');
  await d.put('key', 'value', patience);
  expect([votersOf(d), (await d.get('from'))?.value]).toEqual([['a', 'b', 'c', 'd'], '0.2.0']);
  await a.members.demote('d', patience);
  expect(votersOf(a)).toEqual(['a', 'b', 'c', 'd?']);
});
