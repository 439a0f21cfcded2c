import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { DelayingProxies } from '../delays/delaying-proxies.js';
import { withSyncDelay, type Delays } from '../delays/delays.js';
import type { Mark } from '../load/worker-messages.js';
import { startWorkers, Worker } from '../load/worker.js';
import type { EtcdClientOptions } from './etcd-client.js';
import { goClient, goClientUnavailable } from './go-client.js';
import { canRun, cpuMicrosOf, rssBytesOf, stopServers } from './server-process.js';
import { memberNames, type RunningSystem, type System, type SystemMark, type SystemOptions } from './system.js';

const clientModule = new URL('./etcd-client.js', import.meta.url);
const readyMsMax = 20_000;

/** Where etcd's server is: `ETCD_BIN`, or in the path. */
const binary = (): string => process.env.ETCD_BIN ?? 'etcd';

/** The server's version, such as 3.4.23. */
export const etcdVersion = (): string | undefined =>
  /Version: (\S+)/.exec(execFileSync(binary(), ['--version'], { encoding: 'utf8' }))?.[1];

/** One member of etcd. */
export interface EtcdServer {
  readonly name: string;
  readonly client: string;
  readonly child: ChildProcess;
}

/**
 * Three members of etcd, and clients through npm's `etcd3` in a process of their own, with retries off, on the leader's
 * endpoint.
 */
export const etcd: System = {
  name: 'etcd3',
  members: 3,
  unavailable: () =>
    canRun(binary()) ? undefined : `there is no ${binary()}: install etcd-server, or name the program in ETCD_BIN`,
  start: (options) =>
    start(options, (name, url) => new Worker(name, clientModule, { url } satisfies EtcdClientOptions)),
};

/** The same with etcd's Go client, which costs much less CPU time per call. */
export const etcdGo: System = {
  ...etcd,
  name: 'etcd-go',
  unavailable: () => etcd.unavailable() ?? goClientUnavailable(),
  start: (options) => start(options, goClient),
};

async function start(
  { folder, signal, members, delays }: SystemOptions,
  clientOf: (name: string, url: string) => Worker,
): Promise<RunningSystem> {
  const servers = await startServers(folder, signal, members, delays);
  const endpoints = [servers.leader, ...servers.all.filter((server) => server !== servers.leader)];
  try {
    const workers = endpoints.map(({ name, client }) => clientOf(`clients of ${name}`, client));
    return new EtcdCluster(servers, await startWorkers(workers));
  } catch (error) {
    await stop(servers.all);
    throw error;
  }
}

/** Members that have a leader. */
export interface EtcdServers {
  readonly all: readonly EtcdServer[];
  readonly leader: EtcdServer;
  readonly proxies: DelayingProxies;
}

/** Starts the members and waits until they have a leader. */
export async function startServers(
  folder: string,
  signal: AbortSignal,
  members?: number,
  delays?: Delays,
): Promise<EtcdServers> {
  const names = memberNames(members);
  const ports = await freePorts(3 * names.length);
  const proxies = new DelayingProxies(delays?.rttMs);
  const dialed = await Promise.all(names.map((_, i) => proxies.front(ports[3 * i]!, ports[3 * i + 2]!)));
  const url = (port: number): string => `http://127.0.0.1:${port}`;
  const cluster = names.map((name, i) => `${name}=${url(dialed[i]!)}`).join();
  const all = names.map((name, i): EtcdServer => {
    const [peer, client] = [url(ports[3 * i]!), url(ports[3 * i + 1]!)];
    const args = [
      ...['--name', name, '--data-dir', path.join(folder, `etcd-${name}`)],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', url(dialed[i]!)],
      ...['--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--initial-cluster', cluster, '--initial-cluster-state', 'new'],
      // Its own default of 2 GiB is reached by the long rows.
      ...['--quota-backend-bytes', String(8 * 2 ** 30)],
      ...['--log-level', 'error'],
    ];
    return { name, client, child: spawn(...withSyncDelay(binary(), args, delays?.syncMs), { stdio: 'ignore' }) };
  });
  try {
    return { all, proxies, leader: await leaderOf(all, signal) };
  } catch (error) {
    await stop(all);
    throw error;
  }
}

/** Starts a member again that has ended, with its data. */
export function startAgain({ name, client, child }: EtcdServer): EtcdServer {
  return { name, client, child: spawn(child.spawnfile, child.spawnargs.slice(1), { stdio: 'ignore' }) };
}

/** Ends the members, and waits for that. */
export function stop(servers: readonly EtcdServer[]): Promise<void> {
  return stopServers(servers.map(({ child }) => child));
}

async function leaderOf(servers: readonly EtcdServer[], signal: AbortSignal): Promise<EtcdServer> {
  const until = performance.now() + readyMsMax;
  for (;;) {
    for (const server of servers) {
      const metrics = await metricsOf(server).catch(() => undefined);
      if (metrics?.get('etcd_server_is_leader') === 1) return server;
    }
    if (performance.now() > until) throw new Error(`etcd has no leader within ${readyMsMax} ms`);
    await sleep(100, undefined, { signal });
  }
}

async function metricsOf({ client }: EtcdServer): Promise<ReadonlyMap<string, number>> {
  const text = await (await fetch(`${client}/metrics`)).text();
  const found = new Map<string, number>();
  for (const line of text.split('\n')) {
    const space = line.lastIndexOf(' ');
    if (!line.startsWith('#') && space > 0) found.set(line.slice(0, space), Number(line.slice(space + 1)));
  }
  return found;
}

class EtcdCluster implements RunningSystem {
  readonly processes: readonly ChildProcess[];
  readonly #servers: EtcdServers;
  readonly #workers: readonly Worker[];
  #last = { cpuMicros: 0, leaderCpuMicros: 0, syncs: 0 };

  constructor(servers: EtcdServers, workers: readonly Worker[]) {
    this.processes = [...servers.all.map(({ child }) => child), ...workers.map((worker) => worker.process)];
    this.#servers = servers;
    this.#workers = workers;
  }

  loaders(): Promise<readonly Worker[]> {
    return Promise.resolve(this.#workers);
  }

  async mark(): Promise<SystemMark> {
    const { all, leader } = this.#servers;
    const metrics = await metricsOf(leader);
    if (metrics.get('etcd_server_is_leader') !== 1) throw new Error('the leader changed while it was measured');
    const now = {
      cpuMicros: all.reduce((sum, server) => sum + (cpuMicrosOf(server.child) ?? 0), 0),
      leaderCpuMicros: cpuMicrosOf(leader.child) ?? 0,
      syncs: metrics.get('etcd_disk_wal_fsync_duration_seconds_count') ?? 0,
    };
    const last = this.#last;
    this.#last = now;
    const loaders = await Promise.all(this.#workers.map((worker) => worker.call<Mark>({ type: 'mark' })));
    const first = loaders[0]!;
    return {
      loaders,
      leader: {
        ...first,
        cpuMicros: now.leaderCpuMicros - last.leaderCpuMicros,
        counts: { walSyncs: now.syncs - last.syncs },
      },
      cpuMicros: now.cpuMicros - last.cpuMicros,
      rssBytes: Math.max(...all.map(({ child }) => rssBytesOf(child))),
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.close()));
    await stop(this.#servers.all);
    this.#servers.proxies.close();
  }
}
