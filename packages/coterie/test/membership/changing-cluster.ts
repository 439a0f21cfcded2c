import { Certificates } from '@coterie/examples/certificates';
import { freePort } from '@coterie/examples/free-ports';
import { connect, type Client, type PeerOptions, type PeerStatus } from 'coterie';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect } from 'vitest';
import { PeerProcess } from '../../../peer/test/e2e/processes/peer-process.js';
import { until } from '@coterie/test-support/until';

export const cluster = { id: 'changing', secret: 'the secret of this cluster' };

/** How a member finds the others: a static list of names, names to join through, or both. */
export interface Seeds {
  readonly peers?: readonly string[];
  readonly join?: readonly string[];
}

/** Members in processes of their own, with TLS and a secret. Each name has its own port, certificate and directory. */
export class ChangingCluster implements AsyncDisposable {
  readonly folder: string;
  readonly #ports: ReadonlyMap<string, number>;
  readonly #certificates: Certificates;
  readonly #processes = new Map<string, PeerProcess>();

  private constructor(folder: string, ports: ReadonlyMap<string, number>, certificates: Certificates) {
    this.folder = folder;
    this.#ports = ports;
    this.#certificates = certificates;
  }

  /** @param names every name that the test will start */
  static async of(names: readonly string[]): Promise<ChangingCluster> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-changing-'));
    const ports = new Map<string, number>();
    for (const name of names) ports.set(name, await freePort());
    const hosts = new Map([...names, 'client'].map((name) => [name, '127.0.0.1']));
    return new ChangingCluster(folder, ports, await Certificates.make(path.join(folder, 'tls'), hosts));
  }

  url(name: string): string {
    return `wss://127.0.0.1:${this.#ports.get(name)!}`;
  }

  dataDir(name: string): string {
    return path.join(this.folder, name);
  }

  at(name: string): PeerProcess {
    return this.#processes.get(name)!;
  }

  status(name: string): Promise<PeerStatus> {
    return this.at(name).call<PeerStatus>('status');
  }

  /** Resolves when the peer is open. @param command a program that runs another build */
  async open(name: string, { peers, join }: Seeds, command?: readonly string[]): Promise<void> {
    const options = {
      ...{ name, dataDir: this.dataDir(name) },
      listen: { port: this.#ports.get(name)!, tls: this.#certificates.filesOf(name) },
      cluster: {
        ...cluster,
        ...(peers && { peers: Object.fromEntries(peers.map((each) => [each, this.url(each)])) }),
        ...(join && { join: join.map((each) => this.url(each)) }),
      },
    } as PeerOptions;
    const process = new PeerProcess(command);
    this.#processes.set(name, process);
    await process.call('open', options);
  }

  /** Opens these peers at the same time, and resolves when all are ready. */
  async start(names: readonly string[], seeds: Seeds, command?: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.open(name, seeds, command)));
    for (const name of names) {
      await this.at(name)
        .call('ready', { timeoutMs: 60_000 })
        .catch(async (cause: unknown) => {
          throw new Error(`${name} is not ready: ${JSON.stringify(await this.status(name))}`, { cause });
        });
    }
  }

  /** Bootstraps a cluster of one, and restarts it with the `cluster.join` that lets further voters in. */
  async startToGrow(name: string, join: readonly string[]): Promise<void> {
    await this.start([name], { peers: [name] });
    await this.stop(name);
    await this.start([name], { peers: [name], join });
  }

  /** Closes the peers, whose processes must then exit by themselves. */
  async stop(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const { exit } = await this.at(name).close();
      expect(await exit, name).toEqual({ code: 0, signal: null });
    }
  }

  async kill(...names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.at(name).kill()));
  }

  wipe(name: string): void {
    fs.rmSync(this.dataDir(name), { recursive: true });
  }

  /** A client that is given one member's address. */
  connect(name: string, build: { connect: typeof connect } = { connect }): Promise<Client> {
    return build.connect({ urls: [this.url(name)], cluster, tls: this.#certificates.filesOf('client') });
  }

  /** The variables with which the command line reaches this member. */
  environment(name: string): Readonly<Record<string, string>> {
    const { caFile, certFile, keyFile } = this.#certificates.filesOf('client');
    return {
      ...{ COTERIE_URLS: this.url(name), COTERIE_CLUSTER: cluster.id, COTERIE_SECRET: cluster.secret },
      ...{ COTERIE_CA_FILE: caFile, COTERIE_CERT_FILE: certFile, COTERIE_KEY_FILE: keyFile },
    };
  }

  /** Waits until each of these members lists exactly them, as voters. */
  async expectVoters(names: readonly string[]): Promise<void> {
    for (const name of names) {
      await until(`the voters at ${name}`, async () => {
        const listed = (await this.status(name)).members.map((member) => member.voter && member.name);
        expect(listed.toSorted()).toEqual(names.toSorted());
        return true;
      });
    }
  }

  /** Removes a running member, which must notice that, and ends its process. */
  async remove(client: Client, name: string): Promise<void> {
    await client.members.remove(name, { timeoutMs: 30_000 });
    expect(await this.at(name).call('ending'), name).toEqual({ reason: 'removed', code: 'ERR_REMOVED' });
    await this.stop(name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill(...this.#processes.keys());
    fs.rmSync(this.folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  }
}
