import fs from 'node:fs';
import { describe, expect, test, vi } from 'vitest';
import { openPeer, openSharedPeer, type Kv, type SharedPeer } from '../../src/index.js';
import { openStore } from '../../src/mvcc.js';
import { Site } from './handles.js';
import { isSwapped, stepsOf } from './swap-points.mjs';

/** Every so many steps get a swap. Each opener begins at another one. */
const stride = Number(process.env['COTERIE_SWAP_STRIDE'] ?? 4);
const value = 'v'.repeat(2 ** 19);
/** Several checkpoints of two batches each, and enough for closing to flush. */
const writes = 18;
const common = { logger: false, closeTimeoutMs: 60_000, limits: { checkpointBytes: 3 * 2 ** 20 } } as const;
const solo = { ...common, name: 'a', cluster: { id: 'swap', solo: true } } as const;
const workerFile = new URL('swapping-worker.mjs', import.meta.url);

type Open = (dir: string) => Promise<Kv & AsyncDisposable & Partial<Pick<SharedPeer, 'peer'>>>;
const openers = {
  store: (dir) => openStore({ ...common, dir }),
  peer: (dataDir) => openPeer({ ...solo, dataDir }),
  thread: (dataDir) => openPeer({ ...solo, dataDir, thread: { workerFile } }),
  'shared peer': (dataDir) => openSharedPeer({ ...solo, dataDir }),
} satisfies Record<string, Open>;

function listing(dir: string): string[] {
  return fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => {
    const { size, mtimeMs } = fs.statSync(`${dir}/${name}`);
    return `${name} ${size} ${mtimeMs}`;
  });
}

async function fill(open: Open, dir: string, keys: number): Promise<void> {
  const kv = await open(dir);
  for (let n = 0; n < keys; n++) await kv.put(`old/${n}`, value);
  await kv[Symbol.asyncDispose]();
  // Without its plan, the next start reclaims the whole store.
  for (const name of fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }))
    if (name.endsWith('RECLAIM')) fs.rmSync(`${dir}/${name}`);
}

/** Opens, writes and closes, with a swap on the way. @returns the number of acknowledged writes */
async function run(open: Open, root: string, swapAfter: number): Promise<number> {
  let acknowledged = 0;
  fs.writeFileSync(`${root}/steps`, '');
  vi.stubEnv('SWAP_PLAN', JSON.stringify({ root, swapAfter }));
  try {
    await using handle = await open(`${root}/data`);
    // A shared peer's own handle would continue in the replacement.
    const kv = handle.peer ?? handle;
    for (; acknowledged < writes && !isSwapped(root); acknowledged++) await kv.put(`new/${acknowledged}`, value);
  } catch (error) {
    if (!isSwapped(root)) throw error;
  } finally {
    vi.unstubAllEnvs();
  }
  return acknowledged;
}

async function intactKeys(open: Open, dir: string): Promise<number> {
  await using kv = await open(dir);
  let count = 0;
  for await (const entry of kv.iterate({ gte: 'a' })) if (entry.value === value) count++;
  return count;
}

// Windows does not move a directory that has open files.
describe.skipIf(process.platform === 'win32')('a swap between any two steps leaves both directories intact', () => {
  // Up to 16 MiB, a store is flushed while it is open. A larger one is flushed when it closes.
  test.for([
    { kind: 'store', mebibytes: 20, offset: 0 },
    { kind: 'peer', mebibytes: 20, offset: 1 },
    { kind: 'thread', mebibytes: 20, offset: 2 },
    { kind: 'shared peer', mebibytes: 20, offset: 3 },
    { kind: 'store', mebibytes: 4, offset: 1 },
  ] as const)('for a $kind of $mebibytes MiB', { timeout: 600_000 }, async ({ kind, mebibytes, offset }) => {
    await using site = await Site.of(0);
    const plain = kind === 'store' ? openers.store : openers.peer;
    const keys = 2 * mebibytes;
    const root = `${site.dir}/run`;
    await fill(plain, `${site.dir}/template`, keys);
    for (let swapAfter = 1 + (offset % stride); ; swapAfter += stride) {
      fs.rmSync(root, { recursive: true, force: true });
      // The files of a copy have the same names, so a stray removal hits one.
      for (const name of ['data', 'restored'])
        fs.cpSync(`${site.dir}/template`, `${root}/${name}`, { recursive: true });
      // A copy of a running member's directory has its holder file, which asks the next start for a longer check.
      fs.writeFileSync(`${root}/restored/HOLDER`, JSON.stringify({ pid: process.pid, started: '' }));
      const before = listing(`${root}/restored`);
      const acknowledged = await run(openers[kind], root, swapAfter);
      if (!isSwapped(root)) break;
      const where = `after step ${swapAfter}: ${stepsOf(root).slice(-3).join(', ')}`;
      // A shared peer may have opened the replacement already, as it should.
      if (kind !== 'shared peer') expect.soft(listing(`${root}/data`), where).toEqual(before);
      expect.soft(await intactKeys(plain, `${root}/data`).catch(String), where).toBe(keys);
      const kept = keys + acknowledged;
      // The write that failed may be in the log.
      expect.soft(await intactKeys(plain, `${root}/moved`).catch(String), where).toBeOneOf([kept, kept + 1]);
    }
    // The last run had no swap. It must have checkpointed, reopened, saved a plan, reclaimed and closed.
    expect(stepsOf(root)).toEqual(expect.arrayContaining(['_write', '_del', 'writeFile', '_batch', '_close']));
  });
});
