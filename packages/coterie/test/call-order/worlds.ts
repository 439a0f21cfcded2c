// Every kind of handle, each with the faults that it can meet.
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { createKv } from '@coterie/kv';
import { ModelEngine } from '@coterie/kv/testing';
import { connect, openPeer, openSharedPeer, type Peer } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';
import { secret, Site, type Handle, type Kind } from '../handles/handles.js';
import type { World } from './batches.js';

type Role = 'leader' | 'follower';

export const model = (): Promise<World> =>
  Promise.resolve({ kv: createKv(new ModelEngine()), [Symbol.asyncDispose]: () => Promise.resolve() });

/** A handle that is closed, and opened again. */
export async function closing(kind: Kind | 'solo peer'): Promise<World> {
  const site = await Site.of(1);
  const solo = { name: 'a', dataDir: path.join(site.dir, 'a'), cluster: { id: 'solo', solo: true as const } };
  const open = async (): Promise<Handle> =>
    kind === 'solo peer'
      ? (site.keep(await openPeer({ ...solo, closeTimeoutMs: 1_000, logger: false })) as unknown as Handle)
      : site.open(kind, { logger: false });
  const world = {
    kv: await open(),
    disturb: (): Promise<void> => world.kv.close(),
    async recover() {
      await site.server?.close();
      world.kv = await open();
    },
    [Symbol.asyncDispose]: () => site[Symbol.asyncDispose](),
  };
  return world;
}

function withRole(peers: readonly Peer[], role: Role): Peer {
  return peers.find((peer) => peer.status().role === role) ?? peers[0]!;
}

/** A handle of three members on sockets, whose leadership is transferred. */
export async function transferring(role: Role | 'client'): Promise<World> {
  const site = await Site.of(3);
  const peers = await Promise.all(site.names.map((_, at) => site.other(at)));
  await Promise.all(peers.map((peer) => peer.ready()));
  const options = { urls: Object.values(site.peers), cluster: { id: 'handles', secret } };
  const client = role === 'client' ? site.keep(await connect({ ...options, logger: false })) : undefined;
  const choose = () => client ?? withRole(peers, role as Role);
  const world: World & { kv: unknown } = {
    kv: choose(),
    disturb: () => withRole(peers, 'leader').transferLeadership(),
    recover: () => Promise.resolve((world.kv = choose())),
    [Symbol.asyncDispose]: () => site[Symbol.asyncDispose](),
  };
  return world;
}

/** A peer of a test cluster, in which any member is killed or partitioned. */
export async function crashing(role: Role): Promise<World> {
  const cluster = await createTestCluster();
  let crashed: string | undefined;
  const world: World & { kv: unknown } = {
    kv: withRole(cluster.peers, role),
    async disturb(random) {
      const { name } = random.pick(cluster.peers);
      crashed = random.nextInt(3) > 0 ? name : undefined;
      if (crashed !== undefined) return cluster.crash(name);
      cluster.isolate(name);
      await cluster.advance(random.pick([500, 5_000, 15_000]));
      cluster.heal();
    },
    async recover() {
      if (crashed !== undefined) await cluster.restart(crashed);
      await cluster.advance(5_000);
      world.kv = withRole(cluster.peers, role);
    },
    [Symbol.asyncDispose]: cluster.close,
  };
  return world;
}

/** A worker of a shared peer, whose host is another process and is killed. It needs the build. */
export async function orphaned(): Promise<World> {
  const site = await Site.of(1);
  const options = site.options(0, { logger: false });
  const entry = new URL('../../dist/index.js', import.meta.url).href;
  const code = `const { openSharedPeer } = await import(${JSON.stringify(entry)});
    await openSharedPeer(${JSON.stringify(options)});
    console.log('open');
    process.stdin.on('end', process.exit).resume();`;
  let host: ChildProcess;
  const open = async () => {
    host = spawn(process.execPath, ['--input-type=module', '-e', code], { stdio: ['pipe', 'pipe', 'inherit'] });
    await once(host.stdout!, 'data');
    return site.keep(await openSharedPeer(options));
  };
  const kill = async (): Promise<unknown> => host.kill('SIGKILL') && once(host, 'exit');
  const world = {
    kv: await open(),
    disturb: kill,
    async recover() {
      // The worker has taken over, and must make way for a new host.
      await world.kv.close();
      world.kv = await open();
    },
    async [Symbol.asyncDispose]() {
      await world.kv.close();
      await kill();
      await site[Symbol.asyncDispose]();
    },
  };
  return world;
}
