import { freePorts } from '@coterie/examples/free-ports';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test, vi } from 'vitest';
import * as current from '../../src/index.js';
import { installRelease } from './released-build.mjs';

/** 0.9.0 */
const release = '963696f';
const hourMs = 3_600_000;
const leaseMs = 15_000;
const outageMs = leaseMs + 1000;
const patient = { timeoutMs: 60_000 };

test('a member of 0.9.0 follows, and then succeeds, a leader that counts an outage', { timeout: 180_000 }, async () => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-outage-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  installRelease(release, folder);
  const entry = pathToFileURL(path.join(folder, 'node_modules/coterie/dist/index.js')).href;
  const released = (await import(/* @vite-ignore */ entry)) as typeof current;
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => [`m${at}`, `ws://127.0.0.1:${port}`]));
  const open = async (build: typeof current, at: number, leaderPriority = 0): Promise<current.Peer> => {
    const name = `m${at}`;
    const place = { name, dataDir: path.join(folder, name), listen: { port: ports[at]! } };
    const peer = await build.openPeer({ ...place, cluster: { id: 'outage', peers }, leaderPriority, logger: false });
    onTestFinished(() => peer.close());
    return peer;
  };

  const before = await Promise.all([open(current, 0), open(current, 1), open(released, 2)]);
  const [first] = before;
  await Promise.all(before.map((peer) => peer.put('warm-up', '', patient)));
  const { id } = await first.lease({ ttlMs: leaseMs, keepAlive: false });
  await first.put('instance', 'up', { lease: id });
  const beganMs = performance.now();
  await first.put('session', 'cart', { ttlMs: hourMs });
  await first.put('token', 'ann', { ttlMs: 10_000 });
  await Promise.all(before.map((peer) => peer.get('token')));
  await Promise.all(before.map((peer) => peer.close()));
  await sleep(outageMs);

  const after = await Promise.all([open(current, 0), open(current, 1)]);
  for (const peer of after) expect(await peer.get('token', patient)).toBeUndefined();
  const old = await open(released, 2, 1);
  await vi.waitFor(() => expect(old.status().role).toBe('leader'), { timeout: 60_000 });
  await old.put('after', '', patient);
  expect(await old.get('token')).toBeUndefined();
  expect(await old.get('instance')).toBeDefined();
  const usedMs = hourMs - (await old.ttl('session'))!;
  expect(usedMs).toBeGreaterThan(outageMs - 2000);
  expect(usedMs).toBeLessThan(performance.now() - beganMs + 100);
});
