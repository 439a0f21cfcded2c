import { connect, type Client } from 'coterie';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePorts } from '../demo/free-ports.js';
import { Dnsmasq } from './dnsmasq.js';
import { environmentOf, portOf, readManifest, type Container, type Manifest } from './manifest.js';
import { Pod } from './pod.js';
import { rollOutStatefulSet } from './statefulset-rollout.js';

/** Shorter than in the manifests, to keep the run short. */
const deadAfterMs = 8000;
/** How long the pod that is lost just before a rollout stays away. */
const reschedulingMs = 3000;

/** Plays the part of Kubernetes for one manifest: its workload's controller, the kubelet and the cluster's DNS. */
export class Controller {
  /** The pods that are meant to run, oldest first. */
  readonly pods: Pod[] = [];
  /** These and the terminating ones, which DNS still lists. */
  readonly #existing = new Set<Pod>();
  readonly #manifest: Manifest;
  readonly #container: Container;
  readonly #dns: Dnsmasq;
  readonly #host: string;
  readonly #folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-kubernetes-'));
  readonly #secret = randomBytes(24).toString('hex');
  #created = 0;

  private constructor(manifest: Manifest, dns: Dnsmasq) {
    this.#manifest = manifest;
    [this.#container] = manifest.workload.spec.template.spec.containers;
    this.#dns = dns;
    this.#host = `${manifest.service.metadata.name}.default.svc.cluster.local`;
  }

  /** Applies the manifest, calls `work` once its pods are ready, and then deletes everything. */
  static async play(name: string, work: (controller: Controller) => Promise<void>): Promise<void> {
    const manifest = readManifest(name, await freePorts(2));
    const { service, workload } = manifest;
    if (service.spec.publishNotReadyAddresses !== true) throw new Error('DNS would list no pod until it is ready');
    if (workload.kind === 'StatefulSet' && workload.spec.podManagementPolicy !== 'Parallel')
      throw new Error('the first pod would wait for the others, and they for it');
    const controller = new Controller(manifest, await Dnsmasq.create());
    const interrupt = (): void => void controller.#close().finally(() => process.exit(1));
    process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
    try {
      await controller.#dns.start();
      await controller.#makeCertificate();
      await controller.scale(workload.spec.replicas);
      await work(controller);
    } catch (error) {
      for (const pod of controller.pods) console.error(`--- ${pod.name}\n${pod.log}`);
      throw error;
    } finally {
      process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
      await controller.#close();
    }
  }

  /** A client that knows the address of one pod only. */
  connect(): Promise<Client> {
    const file = (name: string): string => path.join(this.#folder, name);
    return connect({
      urls: [`wss://${this.pods[0]!.ip}:${portOf(this.#container, 'peer')}`],
      cluster: { id: 'shop', secret: this.#secret },
      tls: { certFile: file('tls.crt'), keyFile: file('tls.key'), caFile: file('ca.crt'), servername: this.#host },
    });
  }

  /** Starts or stops the difference, all at once. A StatefulSet stops its highest ordinals. */
  async scale(replicas: number): Promise<void> {
    await Promise.all(this.#byOrdinal.slice(replicas).map((pod) => this.#delete(pod, 'SIGTERM')));
    await Promise.all(Array.from({ length: Math.max(0, replicas - this.pods.length) }, () => this.#create()));
  }

  /** Replaces every pod. A Deployment starts each successor first, and does not wait for the old pod to end. */
  async rollOut(): Promise<void> {
    const { kind, spec } = this.#manifest.workload;
    if (kind === 'StatefulSet') return this.#rollOutStatefulSet();
    const surges = spec.strategy !== undefined && spec.strategy.rollingUpdate.maxSurge > 0;
    const terminating: Promise<void>[] = [];
    for (const pod of this.pods.toReversed()) {
      if (!surges) await this.#delete(pod, 'SIGTERM');
      await this.#create();
      if (surges) terminating.push(this.#delete(pod, 'SIGTERM'));
    }
    await Promise.all(terminating);
  }

  /** The rollout begins while the lowest pod is being rescheduled. @throws Error if it stops a second pod meanwhile */
  async #rollOutStatefulSet(): Promise<void> {
    const { metadata, spec } = this.#manifest.workload;
    const outdated = new Set(this.pods);
    await this.kill(`${metadata.name}-0`);
    const replacements = [sleep(reschedulingMs).then(() => this.#create())];
    await rollOutStatefulSet(this.#manifest, {
      list: () =>
        Promise.all(
          this.#byOrdinal.map(async (pod) => ({
            name: pod.name,
            ready: await pod.isReady(),
            updated: !outdated.has(pod),
          })),
        ),
      replace: (name) => {
        if (this.pods.length < spec.replicas) throw new Error(`the rollout stops ${name} while another pod is down`);
        const pod = this.pods.find((each) => each.name === name)!;
        replacements.push(this.#delete(pod, 'SIGTERM').then(() => this.#create()));
      },
      pause: () => sleep(1000),
    }).finally(() => Promise.all(replacements));
  }

  /** The pod's node fails. */
  async kill(name: string): Promise<void> {
    await this.#delete(
      this.pods.find((pod) => pod.name === name)!,
      'SIGKILL',
    );
  }

  get #byOrdinal(): readonly Pod[] {
    return this.pods.toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  }

  async #create(): Promise<void> {
    const { metadata, kind, spec } = this.#manifest.workload;
    const serial = ++this.#created;
    let ordinal = 0;
    while (this.pods.some(({ name }) => name === `${metadata.name}-${ordinal}`)) ordinal++;
    const name = `${metadata.name}-${kind === 'StatefulSet' ? ordinal : randomBytes(3).toString('hex')}`;
    const ip = `127.0.9.${serial}`;
    const data = path.join(this.#folder, spec.volumeClaimTemplates === undefined ? `empty-${serial}` : name);
    const env = environmentOf(this.#container, {
      fields: { 'metadata.name': name, 'metadata.namespace': 'default', 'status.podIP': ip },
      secret: this.#secret,
      volumes: { data, tls: this.#folder },
    });
    const overrides = { DNS_SERVERS: this.#dns.servers.join(), DEAD_AFTER_MS: String(deadAfterMs) };
    const pod = new Pod(name, ip, this.#container, { ...env, ...overrides });
    this.pods.push(pod);
    this.#existing.add(pod);
    await this.#publish();
    await pod.ready();
    await sleep(spec.minReadySeconds * 1000);
  }

  async #delete(pod: Pod, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.pods.splice(this.pods.indexOf(pod), 1);
    await pod.stop(signal, this.#manifest.workload.spec.template.spec.terminationGracePeriodSeconds * 1000);
    this.#existing.delete(pod);
    await this.#publish();
  }

  #publish(): Promise<void> {
    return this.#dns.setHosts({ [this.#host]: [...this.#existing].map(({ ip }) => ip) });
  }

  /** One self-signed certificate for the service's name, which all pods share. */
  async #makeCertificate(): Promise<void> {
    const args = [
      ...['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '1'],
      ...[
        '-subj',
        '/CN=coterie',
        '-addext',
        `subjectAltName=DNS:${this.#host}`,
        '-keyout',
        'tls.key',
        '-out',
        'tls.crt',
      ],
    ];
    await promisify(execFile)('openssl', args, { cwd: this.#folder });
    fs.copyFileSync(path.join(this.#folder, 'tls.crt'), path.join(this.#folder, 'ca.crt'));
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#existing].map((pod) => pod.stop('SIGKILL')));
    await this.#dns[Symbol.asyncDispose]();
    fs.rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  }
}
