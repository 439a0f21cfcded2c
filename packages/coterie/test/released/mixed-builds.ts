import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import * as current from '../../src/index.js';
import { importRelease, type Build } from './import-release.js';
import { lastRelease } from './released-build.mjs';

export const cluster = { id: 'released', secret: 'the secret of this test' };
export const buildNames = ['current', 'released'] as const;
export type BuildName = (typeof buildNames)[number];

/** Installs the last release in `folder` before the tests of a file, and removes it after them. */
export function useLastRelease(): { folder: string; builds: Record<BuildName, Build> } {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-released-'));
  const builds = { current, released: current };
  beforeAll(async () => {
    builds.released = await importRelease(lastRelease, folder);
  });
  afterAll(() => fs.rmSync(folder, { recursive: true, force: true }));
  return { folder, builds };
}

/** Runs a cluster of one member until the test ends. @returns its URL */
export async function startMember(build: Build): Promise<string> {
  const [port] = await freePorts(1);
  const url = `ws://127.0.0.1:${port!}`;
  const peers = { a: url };
  const options = { name: 'a', dataDir: ':memory:', listen: { port: port! }, cluster: { ...cluster, peers } };
  const peer = await build.openPeer(options);
  onTestFinished(() => peer.close());
  await peer.ready();
  return url;
}
