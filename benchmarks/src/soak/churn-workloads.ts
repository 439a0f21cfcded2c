import { fork } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { connect, createLocks, openPeer, openSharedPeer, type Kv, type Peer } from 'coterie';
import { atOnce } from '../growth/growth-case.js';
import { longSession, smallestBudget as memoryBytes, smallLimits as limits, type Workload } from './workload.js';

const cluster = { id: 'soak', secret: 'a secret for the soak test on loopback' };
/** The workloads share the machine, and a sample blocks its process. */
const patient = { electionTimeoutMs: 5_000, requestTimeoutMs: 60_000 };
const patientClient = { cluster, requestTimeoutMs: 60_000, dialTimeoutMs: 30_000, keepAliveMs: 30_000 };

const ignore = (): undefined => undefined;

async function openMembers(folder: string, names: readonly string[]): Promise<{ members: Peer[]; urls: string[] }> {
  const ports = await freePorts(names.length);
  const urls = ports.map((port) => `ws://127.0.0.1:${port}`);
  const peers = Object.fromEntries(names.map((name, at) => [name, urls[at]!]));
  const open = async (name: string, at: number): Promise<Peer> => {
    const [listen, dataDir] = [{ host: '127.0.0.1', port: ports[at]! }, path.join(folder, name)];
    const tuning = { limits, memoryBytes, ...patient };
    const peer = await openPeer({ name, dataDir, listen, cluster: { ...cluster, peers }, ...tuning });
    await peer.ready();
    return peer;
  };
  return { members: await Promise.all(names.map(open)), urls };
}

/** A write, a read, a watch, a lock and a message, so that the handle has a session, a stream, a lease and a feed. */
async function use(kv: Kv, key: string): Promise<void> {
  await kv.put(key, 'v'.repeat(1_000));
  await kv.get(key);
  await using watch = kv.watch(key, { initial: true });
  await watch.next();
  await (await createLocks(kv, longSession).mutex(key).acquire()).release();
  const subscription = await kv.subscribe(key, ignore, { onGap: ignore });
  await kv.publish(key, 'v');
  await subscription.close();
}

/** Sends one message to a new subscription. A sample blocks the process for seconds, which can cause a gap instead. */
async function exchange(from: Kv, to: Kv, name: string, n: number): Promise<void> {
  const ending = new AbortController();
  let settle!: () => void;
  const settled = new Promise<void>((resolve) => (settle = resolve));
  const selection = n % 2 === 0 ? name : { prefix: name };
  const subscription = await to.subscribe(selection, settle, { onGap: settle, signal: ending.signal });
  await from.publish(name, 'v'.repeat(n === 0 ? 300_000 : 1_000));
  await from.publish(`unheard/${name}`, 'v');
  await from.subscribers(name);
  await settled;
  if (n % 3 === 0) ending.abort();
  else await subscription.close();
}

export const churnWorkloads: Readonly<Record<string, Workload>> = {
  async clients({ folder }) {
    const { members, urls } = await openMembers(folder, ['a']);
    const visit = async (n: number): Promise<void> => {
      await using client = await connect({ urls, ...patientClient });
      await use(client, `key-${n}`);
    };
    // It stays open, but disconnects in each round.
    const idle = await connect({ urls, ...patientClient, idleTimeoutMs: 50 });
    const round = async (): Promise<number> => {
      await idle.get('key-0');
      await sleep(150);
      return atOnce(3, visit);
    };
    return { kv: members[0]!, round };
  },

  async leaders({ folder }) {
    const { members, urls } = await openMembers(folder, ['a', 'b', 'c']);
    const handles = [...members, await connect({ urls, ...patientClient })];
    const round = async (n: number): Promise<number> => {
      await members[0]!.transferLeadership({ to: 'abc'[n % 3] });
      await atOnce(handles.length, (at) => use(handles[at]!, `key-${at}`));
      return 1;
    };
    return { kv: members[0]!, round };
  },

  /** Every pair of handles exchanges messages under names that never return. */
  async channels({ folder }) {
    const { members, urls } = await openMembers(folder, ['a', 'b', 'c']);
    const staying = [...members, await connect({ urls, ...patientClient })];
    for (const kv of staying) await kv.subscribe({ prefix: 'room/' }, ignore, { onGap: ignore });
    const round = async (n: number): Promise<number> => {
      await using visitor = await connect({ urls, ...patientClient });
      // The visitor leaves without closing these.
      await atOnce(20, (at) => visitor.subscribe(`left/${n}/${at}`, ignore, { onGap: ignore }));
      const handles = [...staying, visitor];
      const pairs = handles.flatMap((from) => handles.map((to) => ({ from, to })));
      return await atOnce(pairs.length, (at) => exchange(pairs[at]!.from, pairs[at]!.to, `room/${n}/${at}/`, at));
    };
    return { kv: members[0]!, round };
  },

  /** This process and another one take over from each other. */
  async hosts({ folder }) {
    const options = {
      name: 'a',
      dataDir: path.join(folder, 'a'),
      cluster: { id: 'soak', solo: true },
      limits,
      memoryBytes,
    } as const;
    const other = fork(new URL('./other-host.js', import.meta.url));
    other.once('exit', () => process.exit(1));
    const round = async (): Promise<number> => {
      other.send(options);
      await once(other, 'message');
      await use(running.kv, 'as-host');
      await running.kv.close();
      other.send('write');
      await once(other, 'message');
      running.kv = await openSharedPeer(options);
      await use(running.kv, 'as-worker');
      other.send('close');
      await once(other, 'message');
      await use(running.kv, 'after-takeover');
      return 2;
    };
    const running = { kv: await openSharedPeer(options), round, reopens: true };
    return running;
  },
};
