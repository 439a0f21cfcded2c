import fs from 'node:fs';
import os from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createLocks, openPeer, openSharedPeer, type SharedPeerOptions } from 'coterie';
import { solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';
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

interface Machine {
  readonly host: string;
  readonly bootId?: string;
}
const linux: Machine = { host: 'a', bootId: '1' };
const other: Machine = { host: 'a' };
const { readFileSync } = fs;

function setMachine({ host, bootId }: Machine): void {
  vi.spyOn(os, 'hostname').mockReturnValue(host);
  vi.spyOn(fs, 'readFileSync').mockImplementation((file, options) => {
    if (!String(file).endsWith('/boot_id')) return readFileSync(file, options);
    if (bootId === undefined) throw new Error('no such file');
    return bootId;
  });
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

  it.each<[string, Machine, Machine, number, number, number]>([
    ['counts within one boot', linux, linux, 3, 8, 7],
    ['counts in another container of the machine', linux, { ...linux, host: 'b' }, 3, 8, 7],
    ['ignores a forward jump of the system clock', linux, linux, 9, 6, 9],
    ['ignores a backward jump of the system clock', linux, linux, -9, 6, 10],
    ['does not count if the uptime is smaller', linux, linux, 8, 2, 10],
    ['does not count after a reboot', linux, { ...linux, bootId: '2' }, 8, 2, 10],
    ['does not count on another machine with the same name and boot time', linux, { ...linux, bootId: '2' }, 3, 8, 10],
    ['does not count if only the first host has a boot id', linux, other, 3, 8, 10],
    ['does not count if only the second host has a boot id', other, linux, 3, 8, 10],
    ['without a boot id, counts within one boot', other, other, 3, 8, 7],
    ['without a boot id, allows for an uptime in whole seconds', other, other, 3, 8 - 1 / 3_600, 7],
    ['without a boot id, does not count on another host', other, { host: 'b' }, 3, 8, 10],
    ['without a boot id, does not count with a later boot time', other, other, 8, 6, 10],
    ['without a boot id, does not count with an earlier boot time', other, other, 3, 9, 10],
  ])('%s', async (_, first, second, wall, uptime, left) => {
    setMachine(first);
    const options = await prepared();
    setMachine(second);
    setClocks(wall * hourMs, uptime * hourMs);
    expect([await hoursLeft(options), await hoursLeft(options)]).toEqual([left, left]);
  });

  it.each([
    ['counts with a boot id', linux, 7],
    ['does not count without a boot id', other, 10],
  ])('after a host of release 0.4.0, %s', async (_, machine, left) => {
    setMachine(machine);
    const options = await prepared();
    const file = `${String(options.dataDir)}/ANCHOR`;
    const released = ['owner', 'logTimeMs', 'wallMs', 'uptimeMs', 'bootId'];
    fs.writeFileSync(file, JSON.stringify(JSON.parse(fs.readFileSync(file, 'utf8')), released));
    setClocks(3 * hourMs, 8 * hourMs);
    expect(await hoursLeft(options)).toBe(left);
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
