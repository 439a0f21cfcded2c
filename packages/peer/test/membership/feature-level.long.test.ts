import { completeNodeOptions, MemoryNetwork } from '@coterie/raft';
import { SystemClock, systemRandom, systemTurns, systemWall } from '@coterie/system';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { PeerEngine } from '../../src/calls/peer-engine.js';
import { diskStorage } from '../../src/data-dir/port-storage.js';

const peers = { a: 'memory://a', b: 'memory://b', c: 'memory://c' };
type Name = keyof typeof peers;
const silent = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined };

let directory: string;
let network: MemoryNetwork;
const running = new Map<Name, PeerEngine>();

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'coterie-levels-'));
  network = new MemoryNetwork();
});
afterEach(async () => {
  await Promise.all([...running.values()].map((engine) => engine.close()));
  running.clear();
  rmSync(directory, { recursive: true });
});

/** Starts a peer that supports the given feature level, on its previous disk. */
async function start(name: Name, featureLevel: number): Promise<PeerEngine> {
  const engine = new PeerEngine({
    name,
    clusterId: 'levels',
    url: peers[name],
    peers,
    ports: { clock: new SystemClock(), turns: systemTurns, wall: systemWall, random: systemRandom },
    storage: diskStorage(join(directory, name), undefined),
    transport: network.transport(),
    options: completeNodeOptions({ electionTimeoutMs: 400, heartbeatMs: 40 }),
    limits: {},
    history: { revisions: 1000, ms: 1000, bytes: 1 << 20 },
    featureLevel,
    requestTimeoutMs: 20_000,
    closeTimeoutMs: 1000,
    logger: silent,
  });
  await engine.start();
  running.set(name, engine);
  return engine;
}

async function stop(name: Name): Promise<void> {
  await running.get(name)!.close();
  running.delete(name);
}

async function upgrade(name: Name, featureLevel: number): Promise<PeerEngine> {
  await stop(name);
  const engine = await start(name, featureLevel);
  await engine.ready(null, {});
  return engine;
}

const levels = (): number[] => [...running.values()].map((engine) => engine.replica?.machine.featureLevel ?? 0);
const restart = { kind: 'add', key: 'n', delta: 1, ttlMs: 60_000, restartTtl: true } as const;
const put = (key: string) => ({ kind: 'put', key, value: new Uint8Array(50), prev: false }) as const;

test('a rolling upgrade raises the feature level after the last member, and older builds then fail', async () => {
  await Promise.all((['a', 'b', 'c'] as const).map((name) => start(name, 9)));
  await Promise.all([...running.values()].map((engine) => engine.ready(null, {})));
  for (const name of ['a', 'b'] as const) {
    const engine = await upgrade(name, 10);
    // Builds of both levels work side by side, and each can lead. The new level is not active yet.
    await engine.write(put(name), {});
    await engine.transferLeadership({ to: name }, {});
    const refused = { code: 'ERR_FEATURE_LEVEL', level: 10, supported: 9, outcome: 'not-applied' };
    await expect(engine.write(restart, {})).rejects.toMatchObject(refused);
    expect(levels()).toEqual([9, 9, 9]);
  }
  const last = await upgrade('c', 10);
  await vi.waitFor(() => expect(levels()).toEqual([10, 10, 10]), { timeout: 20_000 });
  await last.write(restart, {});
  // The status is refreshed only periodically.
  await vi.waitFor(() => expect(last.status).toMatchObject({ featureLevel: 10 }), { timeout: 20_000 });

  // The level of this one is in its checkpoint, that of the others in their logs.
  await last.write({ kind: 'compact', revision: 3, physical: true }, {});

  await stop('b');
  const { reason, error } = await (await start('b', 9)).stopped(null, {});
  expect({ reason, code: error?.code }).toEqual({ reason: 'failed', code: 'ERR_FEATURE_LEVEL' });
  await upgrade('b', 10);

  await stop('c');
  await expect(start('c', 9)).rejects.toMatchObject({ code: 'ERR_FEATURE_LEVEL', level: 10, supported: 9 });

  rmSync(join(directory, 'c'), { recursive: true });
  const wiped = await start('c', 9);
  await expect(wiped.ready(null, { timeoutMs: 20_000 })).rejects.toMatchObject({
    code: 'ERR_FEATURE_LEVEL',
    level: 10,
    supported: 9,
  });
  expect((await upgrade('c', 10)).replica?.machine.featureLevel).toBe(10);
}, 120_000);
