// npm's etcd3 with its default fault handling, while the member that serves it is killed.
import { once } from 'node:events';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { Etcd3, EtcdLockFailedError } from 'etcd3';
import { expect, onTestFinished, test } from 'vitest';
import { Cluster, type Member } from './cluster.mjs';
import { until } from '@coterie/test-support/programs';

const ttlSeconds = 8;

function connect(hosts: string): Etcd3 {
  const client = new Etcd3({ hosts });
  onTestFinished(() => client.close());
  return client;
}

/** A TCP load balancer that prefers the first running member, so that the test knows which one serves a client. */
async function balancer(members: readonly Member[]): Promise<string> {
  const server = net.createServer((socket) => {
    const { url } = members.find(({ program }) => !program.child.killed)!;
    const upstream = net.connect(Number(new URL(url).port), '127.0.0.1');
    socket.pipe(upstream).pipe(socket);
    upstream.on('error', () => socket.destroy());
    socket.on('error', () => upstream.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as net.AddressInfo).port}`;
}

test.for(['leader', 'follower'])(
  'a watch, a lease and a lock survive the death of the %s that serves them',
  { timeout: 120_000 },
  async (role) => {
    const cluster = await Cluster.start('coterie', 3);
    onTestFinished(() => cluster.close());
    const leader = await cluster.leader();
    const victim = role === 'leader' ? leader : cluster.members.find((member) => member !== leader)!;
    const survivors = cluster.members.filter((member) => member !== victim);
    const client = connect(await balancer([victim, ...survivors]));
    const other = connect(survivors[1]!.url);

    const seen: string[] = [];
    const watcher = await client.watch().prefix('count/').create();
    let disconnections = 0;
    watcher.on('put', ({ key }) => seen.push(key.toString())).on('disconnected', () => disconnections++);
    const lease = client.lease(ttlSeconds);
    const losses: Error[] = [];
    lease.on('lost', (error) => losses.push(error));
    await lease.put('leased').value('alive');
    const lock = await client.lock('lock').ttl(ttlSeconds).acquire();

    const written: string[] = [];
    const write = async (): Promise<void> => {
      const key = `count/${written.length}`;
      // Conditional, so that a retry after a lost response writes nothing.
      await until(`a put of ${key}`, () => other.if(key, 'Create', '==', 0).then(other.put(key).value('')).commit());
      written.push(key);
    };
    await write();
    await until('the first event', () => seen.length > 0);
    await victim.program.stop('SIGKILL');
    await write();
    // Without keep-alives, both leases would expire within this time.
    for (const end = performance.now() + (ttlSeconds + 3) * 1000; performance.now() < end;) {
      await write();
      await sleep(100);
    }

    await until('all events', () => seen.length >= written.length);
    expect(seen).toEqual(written);
    expect(disconnections).toBeGreaterThan(0);
    expect(losses).toEqual([]);
    expect(await other.get('leased')).toBe('alive');
    await expect(other.lock('lock').acquire()).rejects.toThrow(EtcdLockFailedError);
    await lock.release();
    await (await other.lock('lock').acquire()).release();
    await lease.revoke();
    expect(await other.get('leased')).toBeNull();
    await watcher.cancel();
  },
);
