import { newestFeatureLevel } from '@coterie/kv/commands';
import { diskPorts } from '@coterie/mvcc/parts';
import { SystemClock, systemRandom, systemTurns, systemWall } from '@coterie/system';
import { afterEach, describe, expect, test } from 'vitest';
import { PortStorage } from '../../src/data-dir/port-storage.js';
import type { PeerParts } from '../../src/lifecycle/peer-parts.js';
import { closedError } from '../../src/replica/peer-errors.js';
import { SmallCluster, until } from './small-cluster.js';

const hourMs = 3_600_000;
const systemClocks = diskPorts('unused', undefined).clocks!;

let cluster: SmallCluster;

afterEach(() => cluster.close());

/** The only voter, with clocks that are this much later than the real ones. */
function voter(laterMs: number, bootId: string): Partial<PeerParts> {
  const wallMs = (): number => systemWall.wallMs() + laterMs;
  const read = () => ({ wallMs: wallMs(), uptimeMs: systemClocks.read().uptimeMs + laterMs, bootId });
  const storage = new PortStorage({ ...cluster.machines.a!.ports(), clocks: { wallMs, read } });
  const ports = { clock: new SystemClock(), turns: systemTurns, wall: { wallMs }, random: systemRandom };
  return { storage, ports, peers: { a: cluster.peers.a! } };
}

/** Leaves `a` stopped, with the key `token` in its checkpoint. The key has a TTL of an hour. */
async function stopVoter(names: readonly string[]): Promise<void> {
  cluster = new SmallCluster(names);
  const a = await cluster.open('a', voter(0, 'first'));
  await until('the newest feature level', () => a.replica?.machine.featureLevel === newestFeatureLevel);
  await a.write({ kind: 'put', key: 'token', value: Buffer.alloc(400), prev: false, ttlMs: hourMs }, {});
  await cluster.fill('a', 40);
  if (names.includes('b')) {
    await cluster.open('b', { peers: {}, join: () => [cluster.peers.a!], learner: true });
    await until('the replica has the data', async () => (await cluster.get('b', 'key-39').catch(() => '')) === 'v39');
  }
  await a.close();
}

function damageToken(): void {
  const { ordered, kv } = cluster.machines.a!;
  expect(ordered.flipBit(kv, 'ktoken', 333)).toBe(true);
}

describe.each([
  ['within one boot', 'first'],
  ['after a reboot', 'second'],
])('an only voter that deletes expired keys at its start %s', { timeout: 60_000 }, (_, bootId) => {
  test('rebuilds a damaged store from its read replica', async () => {
    await stopVoter(['a', 'b']);
    damageToken();
    const a = await cluster.open('a', voter(2 * hourMs, bootId));
    expect(a.status.state).toBe('rebuilding');
    await until('it serves again', async () => (await cluster.get('a', 'key-3').catch(() => '')) === 'v3');
    expect(await cluster.get('a', 'token')).toBeUndefined();
  });

  test('counts the stop if its checkpoint ends with a change of members, which has no time', async () => {
    await stopVoter(['a', 'b']);
    const a = await cluster.open('a', voter(0, 'first'));
    await cluster.fill('a', 1);
    await cluster.engine('b').close();
    await a.changeMembers({ kind: 'remove', name: 'b' }, {});
    const replica = a.replica!;
    await replica.machine.checkpointNow();
    // The peer's own close would append the end of its session.
    await replica.close(closedError());
    await a.close();
    await cluster.open('a', voter(2 * hourMs, bootId));
    expect(await cluster.get('a', 'token')).toBeUndefined();
  });

  test('asks for a backup if it has no other copy', async () => {
    await stopVoter(['a']);
    damageToken();
    const a = await cluster.open('a', voter(2 * hourMs, bootId));
    expect((await a.stopped(null, {})).error?.message).toContain('restore a backup');
  });

  test('can be closed meanwhile', async () => {
    await stopVoter(['a']);
    const observer: PeerParts['observer'] = (event) => {
      if (event.type === 'role' && event.leader !== 0) void cluster.engine('a').close();
    };
    const closed = await cluster.open('a', { ...voter(2 * hourMs, bootId), observer });
    expect(await closed.stopped(null, {})).toEqual({ reason: 'closed' });
    await cluster.open('a', voter(2 * hourMs, bootId));
    expect([await cluster.get('a', 'token'), await cluster.get('a', 'key-3')]).toEqual([undefined, 'v3']);
  });

  test.for(['before', 'after'])('counts later stops if it died %s it applied the later time', async (when) => {
    await stopVoter(['a']);
    const { files } = cluster.machines.a!.disk;
    const readAnchor = () => Buffer.from(files.readFile('data/ANCHOR'));
    for (const startMs of when === 'before' ? [hourMs / 2] : [hourMs / 4, hourMs / 2, (3 * hourMs) / 4]) {
      const anchors = [readAnchor()];
      const observer: PeerParts['observer'] = (event) => {
        if (event.type === 'applied') anchors.push(readAnchor());
      };
      await cluster.open('a', { ...voter(startMs, bootId.replace('second', `boot at ${startMs}`)), observer });
      const atDeath = anchors.at(when === 'before' ? 0 : -1)!;
      // The next start has a key to delete.
      await cluster
        .engine('a')
        .write({ kind: 'put', key: 'brief', value: Buffer.alloc(1), prev: false, ttlMs: 60_000 }, {});
      await cluster.engine('a').close();
      // A close would let the start finish, so the anchor is put back to what a crash would have left.
      const file = files.open('data/ANCHOR', 'write', 'fail');
      files.write(file, atDeath, 0);
      files.close(file);
    }
    await cluster.open('a', voter(hourMs + 60_000, bootId));
    expect(await cluster.get('a', 'token')).toBeUndefined();
  });
});
