import fs from 'node:fs';
import os from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createLocks, openPeer, openSharedPeer, type SharedPeerOptions } from '../../src/index.js';
import { solo, temporaryFolder } from '../thread/threaded.js';
import { hostOptions } from './hosts.js';

const hourMs = 3_600_000;
const clocks = vi.hoisted(() => ({ aheadMs: 0 }));
vi.mock('@coterie/system', async (original) => {
  const system = await original<typeof import('@coterie/system')>();
  return { ...system, wallNow: () => system.wallNow() + clocks.aheadMs };
});

/** Sets both clocks, relative to the real ones. */
function setClocks(wallMs: number, uptimeMs = wallMs): void {
  clocks.aheadMs = wallMs;
  vi.spyOn(os, 'uptime').mockImplementation(() => (performance.now() + uptimeMs) / 1_000);
}

afterEach(() => void vi.restoreAllMocks());

/** Puts a key with a TTL of ten hours, at an uptime of five hours. */
async function prepared(options: SharedPeerOptions = { ...solo, dataDir: temporaryFolder() }) {
  setClocks(0, 5 * hourMs);
  await using kv = await openSharedPeer(options);
  await kv.put('k', 'v', { ttlMs: 10 * hourMs });
  return options;
}

async function hoursLeft(options: SharedPeerOptions, open: typeof openSharedPeer | typeof openPeer = openSharedPeer) {
  await using kv = await open(options);
  return Math.round(Number(await kv.ttl('k')) / hourMs);
}

describe('the downtime of a shared peer', () => {
  it.each([false, true])('ends leases before the open resolves (thread: %s)', async (thread) => {
    const options = { ...solo, dataDir: temporaryFolder(), thread };
    const first = await openSharedPeer(options);
    await Promise.all([first.put('k', 'v', { ttlMs: 2_000 }), first.put('later', 'v', { ttlMs: hourMs })]);
    await first.close();
    await sleep(3_200);
    await using kv = await openSharedPeer(options);
    expect(await Promise.all([kv.get('k'), kv.get('later')])).toMatchObject([undefined, { value: 'v' }]);
  });

  it.each([
    ['counts', 3, 8, 7],
    ['ignores a forward jump of the system clock', 9, 6, 9],
    ['ignores a backward jump of the system clock', -9, 6, 10],
    ['counts from the boot after a reboot', 8, 2, 8],
  ])('%s', async (_, wall, uptime, left) => {
    const options = await prepared();
    setClocks(wall * hourMs, uptime * hourMs);
    expect([await hoursLeft(options), await hoursLeft(options)]).toEqual([left, left]);
  });

  it('adds the time since a reboot to the time for which the host ran', async () => {
    const options = await prepared();
    // As if the host had started two hours before its last write.
    const file = `${String(options.dataDir)}/ANCHOR`;
    const anchor = JSON.parse(fs.readFileSync(file, 'utf8')) as Record<string, number>;
    for (const clock of ['logTimeMs', 'wallMs', 'uptimeMs']) anchor[clock] = anchor[clock]! - 2 * hourMs;
    fs.writeFileSync(file, JSON.stringify(anchor));
    setClocks(8 * hourMs, 2 * hourMs);
    expect(await hoursLeft(options)).toBe(8);
  });

  it.runIf(process.platform === 'linux')('counts from the boot if the new uptime exceeds the old one', async () => {
    const options = await prepared();
    const file = `${String(options.dataDir)}/ANCHOR`;
    const anchor = JSON.parse(fs.readFileSync(file, 'utf8')) as object;
    fs.writeFileSync(file, JSON.stringify({ ...anchor, bootId: 'an earlier boot' }));
    setClocks(8 * hourMs, 6 * hourMs);
    expect(await hoursLeft(options)).toBe(4);
  });

  it('may last a year', async () => {
    const options = await prepared();
    setClocks(8_760 * hourMs);
    await using kv = await openSharedPeer(options);
    expect(await kv.get('k')).toBeUndefined();
    expect(
      await createLocks(kv)
        .mutex('m')
        .run(() => 'ran'),
    ).toBe('ran');
  });

  it('does not count for openPeer, or across it', async () => {
    const options = await prepared();
    setClocks(3 * hourMs, 8 * hourMs);
    expect([await hoursLeft(options, openPeer), await hoursLeft(options)]).toEqual([10, 10]);
  });

  it('does not charge a key for a system sleep before its write', async () => {
    const options = await prepared();
    const kv = await openSharedPeer(options);
    setClocks(3 * hourMs, 8 * hourMs);
    await kv.put('k', 'v', { ttlMs: 10 * hourMs });
    await kv.close();
    expect(await hoursLeft(options)).toBe(10);
  });

  it('does not count in a cluster of several members', async () => {
    const hosts = await hostOptions(3);
    setClocks(0);
    const before = await Promise.all(hosts.map((each) => openSharedPeer(each)));
    await before[0]!.put('k', 'v', { ttlMs: 10 * hourMs });
    await Promise.all(before.map((each) => each.close()));
    setClocks(3 * hourMs);
    const after = await Promise.all(hosts.map((each) => openSharedPeer(each)));
    const leftMs = await after[0]!.ttl('k').finally(() => Promise.all(after.map((each) => each.close())));
    expect(leftMs).toBeGreaterThan(9 * hourMs);
  });
});
