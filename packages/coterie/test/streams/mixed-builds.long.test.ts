import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, test } from 'vitest';
import { installRelease } from '../released/released-build.mjs';
import { cellsOf, timings } from './cells.js';
import { everyStep, interruptReads } from './interrupt-reads.js';
import { currentBuild, type Build } from './worlds.js';

/** Release 0.4.0, whose host ends reads normally when it stops, and its feature level. */
const release = '34cc108';
const featureLevelMax = 7;

let folder: string;
const builds = new Map<string, Build>();

beforeAll(async () => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-mixed-'));
  installRelease(release, folder);
  const load = (name: string): Promise<Build> =>
    import(/* @vite-ignore */ pathToFileURL(path.join(folder, 'node_modules', name, 'dist/index.js')).href);
  builds.set('host', { ...currentBuild, tryHostPeer: (await load('@coterie/peer')).tryHostPeer });
  builds.set('reader', {
    tryHostPeer: (options, signal) => currentBuild.tryHostPeer({ ...options, featureLevelMax }, signal),
    openSharedPeer: (await load('coterie')).openSharedPeer,
  });
});
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));

describe.each(['host', 'reader'])('a takeover with a %s of release 0.4.0', (side) => {
  // A shared peer's backup() needs 0.5.0 on both sides.
  for (const cell of cellsOf('shared peer', 'takeover').filter(({ read }) => read !== 'backup')) {
    test.each(timings)(`completes ${cell.read} (%s)`, (timing) =>
      interruptReads([cell], everyStep(timing), builds.get(side)),
    );
  }
});
