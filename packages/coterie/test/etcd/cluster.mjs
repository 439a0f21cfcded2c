// Clusters of etcd or of `coterie serve` on loopback. Both start from the same flags: only the program differs.
/* global AbortSignal, btoa, fetch */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '@coterie/examples/free-ports';
import { isInstalled, Program, until } from '@coterie/test-support/programs';

/** @typedef {'etcd' | 'coterie'} Product */
/** @typedef {{ name: string, url: string, peerUrl: string, command: string[], program: Program }} Member */
/** @typedef {{ header: { cluster_id: string, member_id: string }, leader?: string }} Status */

const commands = {
  etcd: [process.env.ETCD_BIN ?? 'etcd'],
  coterie: [process.execPath, fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url)), 'serve'],
};

export const hasEtcd = () => isInstalled(commands.etcd[0] ?? '');

/** Calls the JSON API. @param {string} url @param {object} [body] @returns {Promise<unknown>} */
export async function post(url, body = {}) {
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(5000) });
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return response.json();
}

/** @param {Member} member */
export const statusOf = async ({ url }) => /** @type {Status} */ (await post(`${url}/v3/maintenance/status`));

export class Cluster {
  /** @param {string} folder @param {Member[]} members */
  constructor(folder, members) {
    this.folder = folder;
    this.members = members;
    this.urls = members.map(({ url }) => url);
    /** The first member's client URL. */
    this.url = this.urls[0] ?? '';
  }

  /** Starts the members and waits until each serves linearizable reads. @param {Product} product */
  static async start(product, size = 1) {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), `coterie-${product}-`));
    const urls = (await freePorts(2 * size)).map((port) => `http://127.0.0.1:${port}`);
    const places = urls.slice(size).map((peerUrl, i) => ({ name: `m${i + 1}`, url: urls[i] ?? '', peerUrl }));
    const initial = places.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
    const members = places.map(({ name, url, peerUrl }) => {
      const command = [
        ...commands[product],
        ...['--name', name, '--data-dir', path.join(folder, name)],
        ...['--listen-client-urls', url, '--advertise-client-urls', url],
        ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
        ...['--initial-cluster', initial, '--initial-cluster-token', 'test', '--initial-cluster-state', 'new'],
      ];
      return { name, url, peerUrl, command, program: new Program(command) };
    });
    const cluster = new Cluster(folder, members);
    try {
      await Promise.all(members.map(serving));
    } catch (cause) {
      await cluster.close();
      const logs = members.map(({ program }) => program.stderr.slice(-2000)).join('\n');
      throw new Error(`${product} did not start:\n${logs}`, { cause });
    }
    return cluster;
  }

  /** @returns {Promise<Member>} */
  leader() {
    return until('a leader', async () => {
      for (const member of this.members) {
        const status = await statusOf(member).catch(() => undefined);
        if (status !== undefined && status.leader === status.header.member_id) return member;
      }
      return undefined;
    });
  }

  /** Starts a stopped member again, with its data. @param {Member} member */
  async restart(member) {
    member.program = new Program(member.command);
    await serving(member);
  }

  async close() {
    await Promise.all(this.members.map(({ program }) => program.stop()));
    fs.rmSync(this.folder, { recursive: true, force: true });
  }
}

/** @param {Member} member */
async function serving({ name, url, program }) {
  const exited = () => program.child.exitCode !== null;
  await until(`${name} to serve`, () => exited() || post(`${url}/v3/kv/range`, { key: btoa('health') }));
  if (exited()) throw new Error(`${name} has exited`);
}
