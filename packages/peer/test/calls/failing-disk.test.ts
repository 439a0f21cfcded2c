import { newestFeatureLevel } from '@coterie/kv/commands';
import { CoterieError } from '@coterie/errors';
import { MemoryDisk } from '@coterie/mvcc/testing';
import { completeNodeOptions, MemoryNetwork } from '@coterie/raft';
import { SeededRandom } from '@coterie/raft/testing';
import { SystemClock, systemRandom, systemTurns, systemWall } from '@coterie/system';
import { expect, test, vi } from 'vitest';
import { PeerEngine } from '../../src/calls/peer-engine.js';
import { memoryStorage, PortStorage } from '../../src/data-dir/port-storage.js';
import type { PeerStorage } from '../../src/data-dir/storage.js';

const peers = { a: 'memory://a', b: 'memory://b' };
const silent = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined };

function newEngine(name: keyof typeof peers, network: MemoryNetwork, storage: PeerStorage): PeerEngine {
  return new PeerEngine({
    name,
    clusterId: 'x',
    url: peers[name],
    peers,
    ports: { clock: new SystemClock(), turns: systemTurns, wall: systemWall, random: systemRandom },
    storage,
    transport: network.transport(),
    options: completeNodeOptions({}),
    limits: {},
    history: { revisions: 1000, ms: 1000, bytes: 1 << 20 },
    featureLevel: newestFeatureLevel,
    requestTimeoutMs: 5000,
    closeTimeoutMs: 1000,
    logger: silent,
  });
}

const eio = (): Error => Object.assign(new Error('EIO: injected'), { code: 'EIO' });

test('a failure to store a bootstrap promise stops the peer, and does not throw into the transport', async () => {
  const network = new MemoryNetwork();
  const storage = memoryStorage();
  const save = storage.saveIdentity.bind(storage);
  storage.saveIdentity = (identity) => {
    if (identity.uid !== undefined) throw eio();
    save(identity);
  };
  const a = newEngine('a', network, memoryStorage());
  const b = newEngine('b', network, storage);
  await Promise.all([a.start(), b.start()]);
  const { reason, error } = await b.stopped(null, {});
  expect({ reason, code: error?.code }).toEqual({ reason: 'failed', code: 'ERR_STORAGE' });
  await Promise.all([a.close(), b.close()]);
});

test('an unreadable identity file is reported as ERR_STORAGE', () => {
  const disk = new MemoryDisk({ random: new SeededRandom(1), schedule: () => undefined, ignoreCase: true });
  const storage = new PortStorage({ dir: 'data', files: disk.files } as ConstructorParameters<typeof PortStorage>[0]);
  disk.files.mkdir('data');
  storage.saveIdentity({ format: 1, clusterId: 'x', name: 'a', incarnation: 'i' });
  expect(storage.inspect()?.name).toBe('a');
  disk.failNext('readFile', 'EIO');
  expect(() => storage.inspect()).toThrow(expect.objectContaining({ code: 'ERR_STORAGE' }));
});

// With this code, a recipe ends its wait, and a shared peer repeats the call on its next host.
test('a read that is pending when the log fails gets ERR_CLOSED, and a later one gets the cause', async () => {
  const network = new MemoryNetwork();
  const [a, b] = [newEngine('a', network, memoryStorage()), newEngine('b', network, memoryStorage())];
  await Promise.all([a.start(), b.start()]);
  await Promise.all([a.ready(null, {}), b.ready(null, {})]);
  const append = vi.spyOn(a.replica!.log, 'append').mockImplementation(() => undefined);
  const write = a.write({ kind: 'delete', range: { start: 'k' }, prev: false }, {}).catch(() => undefined);
  await vi.waitFor(() => expect(append).toHaveBeenCalled(), 20_000);

  const read = () => a.get({ key: 'k', consistency: 'linearizable' }, {});
  const pending = read();
  const [, done] = append.mock.calls[0]!;
  done(new CoterieError('ERR_STORAGE', { message: 'the disk has failed' }));
  await expect(pending).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  await expect(read()).rejects.toMatchObject({ code: 'ERR_STORAGE' });
  await Promise.all([write, a.close(), b.close()]);
});
