import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { backUpOffline } from '@coterie/peer/parts';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createLocks, openPeer, openSharedPeer, recoverCluster, restoreBackup, type Kv } from 'coterie';
import { openStore, restoreStore } from 'coterie/mvcc';
import { solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { hostOptions } from './hosts.js';

const hourMs = 3_600_000;
const clocks = vi.hoisted(() => ({ aheadMs: 0 }));
vi.mock('@coterie/system', async (original) => {
  const system = await original<typeof import('@coterie/system')>();
  const wallNow = (): number => system.wallNow() + clocks.aheadMs;
  return { ...system, wallNow, systemWall: { wallMs: wallNow } };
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

interface Way {
  open(
    dir: string,
  ): Promise<Kv & AsyncDisposable & { close(): Promise<void>; backup(to: fs.WriteStream): Promise<unknown> }>;
  restore(from: fs.ReadStream, dir: string): Promise<unknown>;
}

const restorePeer: Way['restore'] = (from, dataDir) => restoreBackup(from, { ...solo, dataDir });
const ways: Record<string, Way> = {
  openStore: { open: (dir) => openStore({ dir }), restore: (from, dir) => restoreStore(from, { dir }) },
  openPeer: { open: (dataDir) => openPeer({ ...solo, dataDir }), restore: restorePeer },
  openSharedPeer: { open: (dataDir) => openSharedPeer({ ...solo, dataDir }), restore: restorePeer },
};

/** Starts another boot, this many hours from now. */
function reboot(hours: number): void {
  setMachine({ ...linux, bootId: randomUUID() });
  setClocks(hours * hourMs, 0);
}

/** Copies an open directory, which leaves what a crash would. */
function copyAsCrashed(dir: string, copy: string): void {
  fs.cpSync(dir, copy, { recursive: true, filter: (file) => !/HOLDER|lock|sock/i.test(path.relative(dir, file)) });
}

const hoursTo1970 = -Date.now() / hourMs + 1;
const inHours = (ms: number | undefined | null): number => Math.round(Number(ms) / hourMs);

describe.each(Object.entries(ways))('the downtime of %s', (opener, way) => {
  async function put(dir: string, key: string): Promise<void> {
    await using kv = await way.open(dir);
    await kv.put(key, 'v', { ttlMs: 10 * hourMs });
  }

  /** Puts a key with a TTL of ten hours, at an uptime of five hours. */
  async function prepared(): Promise<string> {
    const dir = temporaryFolder();
    setClocks(0, 5 * hourMs);
    await put(dir, 'k');
    return dir;
  }

  async function hoursLeft(dir: string, key = 'k'): Promise<number> {
    await using kv = await way.open(dir);
    return inHours(await kv.ttl(key));
  }

  it.each<[string, Machine, Machine, number, number, number]>([
    ['counts within one boot', linux, linux, 3, 8, 7],
    ['counts in another container of the machine', linux, { ...linux, host: 'b' }, 3, 8, 7],
    ['ignores a forward jump of the system clock', linux, linux, 9, 6, 9],
    ['ignores a backward jump of the system clock', linux, linux, -9, 6, 10],
    ['does not count if the uptime is smaller', linux, linux, 8, 2, 10],
    ['counts by the system clock after a reboot', linux, { ...linux, bootId: '2' }, 8, 2, 2],
    ['does not count if the clock is behind after a reboot', linux, { ...linux, bootId: '2' }, -8, 2, 10],
    ['counts if only the first machine has a boot id', linux, other, 3, 1, 7],
    ['counts if only the second machine has a boot id', other, linux, 3, 1, 7],
    ['without a boot id, counts within one boot', other, other, 3, 8, 7],
    ['without a boot id, counts on another machine', other, { host: 'b' }, 3, 1, 7],
    ['without a boot id, counts after a reboot', other, other, 8, 6, 2],
  ])('%s', async (_, first, second, wall, uptime, left) => {
    setMachine(first);
    const dir = await prepared();
    setMachine(second);
    setClocks(wall * hourMs, uptime * hourMs);
    expect([await hoursLeft(dir), await hoursLeft(dir)]).toEqual([left, left]);
  });

  it('counts after a crash', async () => {
    const [dir, copy] = [await prepared(), temporaryFolder()];
    await using kv = await way.open(dir);
    await kv.put('k', 'v', { ttlMs: 9 * hourMs });
    copyAsCrashed(dir, copy);
    reboot(3);
    expect(await hoursLeft(copy)).toBe(6);
  });

  it('deletes every expired key before the open resolves', async () => {
    const dir = await prepared();
    {
      await using kv = await way.open(dir);
      // An entry ends only some of the leases with large values.
      const values = [...Array<string>(2_500).fill('v'), ...Array<string>(20).fill('v'.repeat(1_000_000))];
      await Promise.all(values.map((value, at) => kv.put(`token/${at}`, value, { ttlMs: hourMs })));
    }
    reboot(3);
    await using kv = await way.open(dir);
    expect((await kv.range({ prefix: 'token/' }, { limit: 1 })).entries.length).toBe(0);
  });

  it('may last a year, and frees the lock of a stopped process', async () => {
    const dir = await prepared();
    {
      await using kv = await way.open(dir);
      await kv.put('held', 'v', { lease: await kv.lease({ ttlMs: hourMs, keepAlive: false }) });
    }
    setClocks(8_760 * hourMs, 8_765 * hourMs);
    await using kv = await way.open(dir);
    expect(await Promise.all([kv.get('k'), kv.get('held')])).toEqual([undefined, undefined]);
    const mutex = createLocks(kv).mutex('m');
    expect(await mutex.run(() => 'ran')).toBe('ran');
  });

  it('counts a reboot for short leases only if no other machine can hold them', async () => {
    const dir = await prepared();
    {
      await using kv = await way.open(dir);
      await kv.put('long', 'v', { lease: await kv.lease({ ttlMs: 5 * hourMs, keepAlive: false }) });
      await kv.put('short', 'v', { lease: await kv.lease({ ttlMs: hourMs, keepAlive: false }) });
    }
    reboot(3);
    expect([await hoursLeft(dir), await hoursLeft(dir, 'long')]).toEqual([7, 2]);
    await using kv = await way.open(dir);
    expect((await kv.get('short'))?.value).toBe(opener === 'openStore' ? undefined : 'v');
  });

  it.each([
    ['in 1970', hoursTo1970, 10],
    ['five hours behind', -5, 7],
  ])('does not charge a key for a boot with a clock %s', async (_, hours, left) => {
    const dir = await prepared();
    for (const later of [0, 1]) {
      reboot(hours + later);
      expect(await hoursLeft(dir)).toBe(10);
    }
    reboot(3);
    expect(await hoursLeft(dir)).toBe(left);
    reboot(4);
    expect(await hoursLeft(dir)).toBe(left - 1);
  });

  it('keeps the time that a start has counted before it crashed', async () => {
    const [dir, copy] = [await prepared(), temporaryFolder()];
    reboot(3);
    {
      await using kv = await way.open(dir);
      expect(inHours(await kv.ttl('k'))).toBe(7);
      copyAsCrashed(dir, copy);
    }
    reboot(-5);
    expect(await hoursLeft(copy)).toBe(7);
  });

  it('does not charge a key that was written in 1970', async () => {
    const dir = temporaryFolder();
    reboot(hoursTo1970);
    await put(dir, 'k');
    reboot(0);
    expect(await hoursLeft(dir)).toBe(10);
  });

  it('counts reboots again once the keys from a clock that was ahead have ended', async () => {
    const dir = temporaryFolder();
    reboot(8_760);
    await put(dir, 'old');
    reboot(0);
    expect(await hoursLeft(dir, 'old')).toBe(10);
    setClocks(11 * hourMs);
    await put(dir, 'k');
    reboot(14);
    expect(await hoursLeft(dir)).toBe(7);
  });

  it('does not charge a key for a system sleep before its write', async () => {
    const dir = await prepared();
    const kv = await way.open(dir);
    setClocks(3 * hourMs, 8 * hourMs);
    await kv.put('k', 'v', { ttlMs: 10 * hourMs });
    await kv.close();
    expect(await hoursLeft(dir)).toBe(10);
  });

  it('does not charge a key that was written after a pause which the anchor has missed', async () => {
    const dir = await prepared();
    const outdated = fs.readFileSync(`${dir}/ANCHOR`);
    fs.rmSync(`${dir}/ANCHOR`);
    setClocks(3 * hourMs, 8 * hourMs);
    await put(dir, 'later');
    fs.writeFileSync(`${dir}/ANCHOR`, outdated);
    expect(await hoursLeft(dir, 'later')).toBe(10);
  });

  it.each(['', '{"owner"', 'null', '{"owner":7}'])('opens with the anchor %j, and replaces it', async (text) => {
    const dir = await prepared();
    fs.writeFileSync(`${dir}/ANCHOR`, text);
    reboot(3);
    expect(await hoursLeft(dir)).toBe(10);
    reboot(4);
    expect(await hoursLeft(dir)).toBe(9);
  });

  describe('around a restore', () => {
    async function backedUp(dir: string): Promise<string> {
      const file = `${temporaryFolder()}/backup`;
      await using kv = await way.open(dir);
      await kv.backup(fs.createWriteStream(file));
      return file;
    }

    it('counts for TTLs from the backup to the first start, and leaves leases their remaining time', async () => {
      const [dir, restored] = [await prepared(), temporaryFolder()];
      {
        await using kv = await way.open(dir);
        await kv.put('token', 'v', { ttlMs: 4 * hourMs });
        await kv.put('leased', 'v', { lease: await kv.lease({ ttlMs: 3 * hourMs, keepAlive: false }) });
      }
      setClocks(hourMs, 6 * hourMs);
      const file = await backedUp(dir);
      reboot(3);
      await way.restore(fs.createReadStream(file), restored);
      reboot(6);
      {
        await using kv = await way.open(restored);
        expect(await kv.get('token')).toBeUndefined();
        expect([inHours(await kv.ttl('k')), inHours(await kv.ttl('leased'))]).toEqual([4, 2]);
      }
      setClocks(7 * hourMs, hourMs);
      expect([await hoursLeft(restored), await hoursLeft(restored, 'leased')]).toEqual([3, 1]);
    });

    it('counts from the stop for an offline backup', async () => {
      const [dir, restored, file] = [await prepared(), temporaryFolder(), `${temporaryFolder()}/backup`];
      reboot(2);
      await backUpOffline(dir, {}, (chunks) => fs.promises.writeFile(file, chunks).then(() => ({})));
      reboot(3);
      await way.restore(fs.createReadStream(file), restored);
      expect(await hoursLeft(restored)).toBe(7);
    });

    it.each([hoursTo1970, -5])('does not charge a key for a backup under a clock at %d hours', async (hours) => {
      const [dir, restored] = [await prepared(), temporaryFolder()];
      reboot(hours);
      const file = await backedUp(dir);
      reboot(3);
      await way.restore(fs.createReadStream(file), restored);
      expect(await hoursLeft(restored)).toBe(7);
    });
  });
});

it('a forced recovery counts the outage for TTLs, and leaves leases their remaining time', async () => {
  const options = { ...solo, dataDir: temporaryFolder() };
  reboot(0);
  {
    await using kv = await openPeer(options);
    await kv.put('k', 'v', { ttlMs: 10 * hourMs });
    await kv.put('leased', 'v', { lease: await kv.lease({ ttlMs: 2 * hourMs, keepAlive: false }) });
  }
  reboot(3);
  await recoverCluster({ dataDir: options.dataDir });
  await using kv = await openPeer(options);
  expect([inHours(await kv.ttl('k')), inHours(await kv.ttl('leased'))]).toEqual([7, 2]);
});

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
    ['counts within one boot', linux, 7],
    ['does not count after a reboot', { ...linux, bootId: '2' }, 10],
  ])('after a host of release 0.9.0, %s', async (_, machine, left) => {
    const options = { ...solo, dataDir: temporaryFolder() };
    setMachine(linux);
    setClocks(0);
    {
      await using kv = await openSharedPeer(options);
      await kv.put('k', 'v', { ttlMs: 10 * hourMs });
    }
    const file = `${options.dataDir}/ANCHOR`;
    const anchor = JSON.parse(fs.readFileSync(file, 'utf8')) as { owner: string };
    const released = ['owner', 'logTimeMs', 'wallMs', 'uptimeMs', 'bootId'];
    fs.writeFileSync(file, JSON.stringify({ ...anchor, owner: `${anchor.owner} 2` }, released));
    setMachine(machine);
    setClocks(3 * hourMs);
    await using kv = await openSharedPeer(options);
    expect(inHours(await kv.ttl('k'))).toBe(left);
  });

  it('counts for keys in a cluster of several members', async () => {
    const hosts = await hostOptions(3);
    setClocks(0);
    const before = await Promise.all(hosts.map((each) => openSharedPeer(each)));
    await before[0]!.put('k', 'v', { ttlMs: 10 * hourMs });
    // A member keeps its anchor once it has applied a stamp.
    await Promise.all(before.map((each) => each.get('k')));
    await Promise.all(before.map((each) => each.close()));
    setClocks(3 * hourMs);
    const after = await Promise.all(hosts.map((each) => openSharedPeer(each)));
    const leftMs = await after[0]!.ttl('k').finally(() => Promise.all(after.map((each) => each.close())));
    expect(inHours(leftMs)).toBe(7);
  });
});
