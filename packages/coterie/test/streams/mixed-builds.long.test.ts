import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, test } from 'vitest';
import { importInstalled } from '../released/import-release.js';
import { installRelease, lastRelease } from '../released/released-build.mjs';
import { cellsOf, timings } from './cells.js';
import { everyStep, interruptReads } from './interrupt-reads.js';
import { currentBuild, type Build } from './worlds.js';

let folder: string;
const builds = new Map<string, Build>();

beforeAll(async () => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-mixed-'));
  installRelease(lastRelease, folder);
  const { tryHostPeer } = await importInstalled<Build>(folder, '@coterie/peer');
  const { openSharedPeer } = await importInstalled<Build>(folder, 'coterie');
  builds.set('host', { ...currentBuild, tryHostPeer });
  // The reader can take over only at a feature level that it supports.
  const heldHost: Build['tryHostPeer'] = (options, signal) =>
    currentBuild.tryHostPeer({ ...options, featureLevelMax: 9 }, signal);
  builds.set('reader', { tryHostPeer: heldHost, openSharedPeer });
});
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

describe.each(['host', 'reader'])('a takeover with a %s of the last release', (side) => {
  for (const cell of cellsOf('shared peer', 'takeover')) {
    test.each(timings)(`completes ${cell.read} (%s)`, (timing) =>
      interruptReads([cell], everyStep(timing), builds.get(side)),
    );
  }
});
