import { execFileSync, type ChildProcess } from 'node:child_process';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { DelayingProxies } from '../delays/delaying-proxies.js';
import type { Mark, WorkerStatus } from '../load/worker-messages.js';
import { startWorkers, Worker } from '../load/worker.js';
import { inBuild, otherName } from '../method/other-build.js';
import type { CoterieMemberOptions } from './coterie-member.js';
import type { EtcdClientOptions } from './etcd-client.js';
import { goClient, goClientUnavailable } from './go-client.js';
import { canRun } from './server-process.js';
import { memberNames, type RunningSystem, type System, type SystemMark, type SystemOptions } from './system.js';
import type { Target } from './target.js';

const memberModule = new URL('./coterie-member.js', import.meta.url);
const sharedModule = new URL('./coterie-shared.js', import.meta.url);
const clientModule = new URL('./coterie-client.js', import.meta.url);
const etcdClientModule = new URL('./etcd-client.js', import.meta.url);
const readyMsMax = 20_000;

/** Coterie: three processes of an application, the clients inside them. */
export const coterie: System = {
  name: 'coterie',
  members: 3,
  unavailable: () => undefined,
  start: (options) => CoterieCluster.start(options),
};

/** The same with as much `memoryBytes` as etcd has used in this run. */
export const coterieBudget: System = { ...coterie, name: 'coterie-budget' };

/** A system of Coterie on another build. Without one, it runs this build under the other's name. */
export const onOtherBuild = (system: System, build: string | undefined): System => ({
  ...system,
  name: otherName(system.name),
  start: (options) => system.start({ ...options, build }),
});

/** The same with encrypted links, a certificate for both ends of each, and a secret. */
export const coterieTls: System = {
  ...coterie,
  name: 'coterie-tls',
  unavailable: () => (canRun('openssl', 'version') ? undefined : 'there is no openssl to make a certificate with'),
  start: (options) => CoterieCluster.start(options, { tls: certificateIn(options.folder) }),
};

/** The same members, and clients without a replica in processes of their own, as those of etcd are. */
export const coterieRemote: System = {
  ...coterie,
  name: 'coterie-remote',
  async start(options) {
    const cluster = await CoterieCluster.start(options);
    const given: Target = { urls: cluster.urls, cluster: 'bench' };
    const client = inBuild(clientModule, options.build);
    return RemoteLoad.start(cluster, (name) => new Worker(name, client, given, options.execArgv));
  },
};

/** The same members with etcd gateways, and the client processes of the system `etcd3`. */
export const coterieEtcd: System = {
  ...coterie,
  name: 'coterie-etcd3',
  async start(options) {
    const cluster = await CoterieCluster.start(options, { gateways: true });
    return RemoteLoad.start(cluster, (name) => {
      const given: EtcdClientOptions = { url: cluster.gatewayUrls.get(name)! };
      return new Worker(name, etcdClientModule, given);
    });
  },
};

/** The same members with etcd gateways, and the Go client of the system `etcd-go`. */
export const coterieGo: System = {
  ...coterie,
  name: 'coterie-go',
  unavailable: goClientUnavailable,
  async start(options) {
    const cluster = await CoterieCluster.start(options, { gateways: true });
    return RemoteLoad.start(cluster, (name) => goClient(name, cluster.gatewayUrls.get(name)!));
  },
};

/** Each member is a shared peer, with its clients in a second process. */
export const coterieWorkers: System = {
  ...coterie,
  name: 'coterie-worker',
  async start(options) {
    const cluster = await CoterieCluster.start(options, { module: sharedModule });
    return RemoteLoad.start(cluster, (name) => {
      const given = cluster.given.find((member) => member.name === name)!;
      return new Worker(name, inBuild(sharedModule, options.build), given, options.execArgv);
    });
  },
};

/** One for all members, which is its own authority. */
function certificateIn(folder: string): CoterieMemberOptions['tls'] {
  const [certFile, keyFile] = [path.join(folder, 'tls.crt'), path.join(folder, 'tls.key')];
  execFileSync(
    'openssl',
    [
      ...['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2'],
      ...['-subj', '/CN=bench', '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', keyFile, '-out', certFile],
    ],
    { stdio: 'ignore' },
  );
  return { certFile, keyFile, caFile: certFile };
}

interface Variant {
  readonly tls?: CoterieMemberOptions['tls'];
  readonly module?: URL;
  readonly gateways?: boolean;
}

class CoterieCluster implements RunningSystem {
  readonly processes: readonly ChildProcess[];
  readonly urls: readonly string[];
  /** What each member was started with. */
  readonly given: readonly CoterieMemberOptions[];
  /** By member name. */
  readonly gatewayUrls = new Map<string, string>();
  readonly #members: readonly Worker[];
  readonly #proxies: DelayingProxies;
  readonly #signal: AbortSignal;
  #leader: Worker;

  private constructor(
    members: readonly Worker[],
    given: readonly CoterieMemberOptions[],
    proxies: DelayingProxies,
    signal: AbortSignal,
  ) {
    this.processes = members.map((member) => member.process);
    this.given = given;
    this.urls = Object.values(given[0]!.peers);
    this.#proxies = proxies;
    this.#members = members;
    this.#leader = members[0]!;
    this.#signal = signal;
  }

  static async start(
    { folder, signal, execArgv, members, leaseReads, autoCompact, memoryBytes, delays, build }: SystemOptions,
    { tls, module = memberModule, gateways = false }: Variant = {},
  ): Promise<CoterieCluster> {
    const names = memberNames(members);
    const ports = await freePorts(3 * names.length);
    const proxies = new DelayingProxies(delays?.rttMs);
    const dialed = await Promise.all(names.map((_, i) => proxies.front(ports[i]!, ports[names.length + i]!)));
    const etcdPorts = gateways ? ports.slice(2 * names.length) : [];
    const peers = Object.fromEntries(
      names.map((name, i) => [name, `${tls === undefined ? 'ws' : 'wss'}://127.0.0.1:${dialed[i]!}`]),
    );
    const given = names.map((name, i): CoterieMemberOptions => {
      const place = { name, port: ports[i]!, dataDir: path.join(folder, name), etcdPort: etcdPorts[i] };
      return { ...place, peers, tls, leaseReads, autoCompact, memoryBytes };
    });
    const program = inBuild(module, build);
    const workers = given.map((options) => new Worker(options.name, program, options, execArgv, delays?.syncMs));
    const cluster = new CoterieCluster(await startWorkers(workers), given, proxies, signal);
    for (const [i, port] of etcdPorts.entries()) cluster.gatewayUrls.set(names[i]!, `http://127.0.0.1:${port}`);
    return cluster;
  }

  async loaders(): Promise<readonly Worker[]> {
    this.#leader = await this.#agreedLeader();
    return [this.#leader, ...this.#members.filter((member) => member !== this.#leader)];
  }

  async mark(): Promise<SystemMark> {
    const leader = this.#leader;
    if ((await this.#agreedLeader()) !== leader) throw new Error('the leader changed while it was measured');
    const loaders = await Promise.all((await this.loaders()).map((member) => member.call<Mark>({ type: 'mark' })));
    return {
      loaders,
      leader: loaders[0]!,
      cpuMicros: loaders.reduce((sum, mark) => sum + mark.cpuMicros, 0),
      checkpoints: Math.min(...loaders.map(({ counts }) => counts.checkpoints ?? 0)),
      rssBytes: Math.max(...loaders.map((mark) => mark.rssBytes)),
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.close()));
    this.#proxies.close();
  }

  async #agreedLeader(): Promise<Worker> {
    const until = performance.now() + readyMsMax;
    for (;;) {
      const all = await Promise.all(this.#members.map((member) => member.call<WorkerStatus>({ type: 'status' })));
      const name = all[0]?.leader;
      if (name !== undefined && all.every((status) => status.ready && status.leader === name)) {
        return this.#members.find((member) => member.name === name)!;
      }
      if (performance.now() > until) throw new Error(`no leader within ${readyMsMax} ms: ${JSON.stringify(all)}`);
      await sleep(50, undefined, { signal: this.#signal });
    }
  }
}

class RemoteLoad implements RunningSystem {
  readonly processes: readonly ChildProcess[];
  readonly #cluster: CoterieCluster;
  readonly #clients: readonly Worker[];

  private constructor(cluster: CoterieCluster, clients: readonly Worker[]) {
    this.processes = [...cluster.processes, ...clients.map((client) => client.process)];
    this.#cluster = cluster;
    this.#clients = clients;
  }

  /** @param clientOf starts the client process for a member, under that member's name */
  static async start(cluster: CoterieCluster, clientOf: (name: string) => Worker): Promise<RemoteLoad> {
    try {
      return new RemoteLoad(cluster, await startWorkers(memberNames(cluster.urls.length).map(clientOf)));
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  members(): Promise<readonly Worker[]> {
    return this.#cluster.loaders();
  }

  async loaders(): Promise<readonly Worker[]> {
    return (await this.members()).map((member) => this.#clients.find(({ name }) => name === member.name)!);
  }

  async mark(): Promise<SystemMark> {
    const members = await this.#cluster.mark();
    return {
      ...members,
      loaders: await Promise.all((await this.loaders()).map((client) => client.call<Mark>({ type: 'mark' }))),
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    await this.#cluster.close();
  }
}
