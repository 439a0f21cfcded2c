import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import { openStore } from '@coterie/mvcc';
import { connect, openPeer, openSharedPeer, type Peer, type PeerOptions, type SharedPeer } from '../../src/index.js';
import { trySeparateHost } from './separate-host.js';

export const kinds = ['store', 'peer', 'thread', 'client', 'shared host', 'shared worker'] as const;
export type Kind = (typeof kinds)[number];

/** Every member that any handle has. A program that awaits `status()` works with all of them. */
export type Handle = SharedPeer & Pick<Peer, 'closed'>;

/** The intended differences: what each handle lacks. */
export const lacking: Readonly<Record<string, readonly Kind[]>> = {
  // A store has no cluster.
  ...each(['members', 'status', 'transferLeadership'], ['store']),
  // These concern one member, and a client has none of its own.
  ...each(['name', 'ready', 'statusChanges', 'leave', 'metrics', 'quotas'], ['store', 'client']),
  ...each(['backup', 'diagnostics'], ['client']),
  // These handles outlive a member that stops.
  closed: ['client', 'shared host', 'shared worker'],
  peer: ['store', 'peer', 'thread', 'client'],
};

function each(names: readonly string[], without: readonly Kind[]) {
  return Object.fromEntries(names.map((name) => [name, without]));
}

export const secret = 'the-secret-of-these-tests-0123456789abcdef';
let sites = 0;

/** The members of one cluster in a temporary folder. Their names are unique, so that warnings can be told apart. */
export class Site {
  readonly dir = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'handles-')));
  readonly names: string[] = [];
  readonly peers: Record<string, string> = {};
  /** The peer behind the last client or worker. */
  server: Peer | undefined;
  readonly #open: { close(): unknown }[] = [];

  static async of(members: number): Promise<Site> {
    const [site, id] = [new Site(), ++sites];
    for (const letter of 'abc'.slice(0, members)) {
      site.names.push(`m${id}${letter}`);
      site.peers[`m${id}${letter}`] = `ws://127.0.0.1:${await freePort()}`;
    }
    return site;
  }

  options(at: number, { cluster, ...more }: { cluster?: object } & Record<string, unknown> = {}) {
    const name = this.names[at]!;
    const [listen, dataDir] = [{ port: Number(new URL(this.peers[name]!).port) }, path.join(this.dir, name)];
    const options = { name, dataDir, listen, cluster: { id: 'handles', secret, peers: this.peers, ...cluster } };
    return { ...options, closeTimeoutMs: 1_000, ...more } as PeerOptions & { dataDir: string };
  }

  /** A further member, which never warns. */
  async other(at: number, changes: Parameters<Site['options']>[1] = {}): Promise<Peer> {
    return this.keep(await openPeer(this.options(at, { logger: false, ...changes })));
  }

  /** A handle of the first member. */
  async open(kind: Kind, changes: Parameters<Site['options']>[1] = {}): Promise<Handle> {
    const options = this.options(0, changes);
    const { dataDir, logger, name } = options;
    if (kind === 'client') this.server = await this.other(0, changes);
    if (kind === 'shared worker') {
      fs.mkdirSync(dataDir, { recursive: true });
      this.server = this.keep((await trySeparateHost(options, new AbortController().signal))!);
    }
    const open = {
      store: () => openStore({ dir: dataDir, logger }),
      peer: () => openPeer(options),
      thread: () => openPeer({ ...options, thread: true }),
      client: () => connect({ urls: [this.peers[name]!], cluster: { id: 'handles', secret }, logger }),
      'shared host': () => openSharedPeer(options),
      'shared worker': () => openSharedPeer(options),
    };
    return this.keep(await open[kind]()) as Handle;
  }

  keep<T extends { close(): unknown }>(closable: T): T {
    this.#open.push(closable);
    return closable;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const closable of this.#open.reverse()) await closable.close();
    fs.rmSync(this.dir, { recursive: true, force: true });
  }
}

/** Collects Coterie's process warnings, each as its code and its text. */
export function collectWarnings(): string[] & Disposable {
  const lines: string[] = [];
  const listener = ({ name, code, message, detail = '' }: Error & { code?: string; detail?: string }) => {
    if (name === 'CoterieWarning') lines.push(`${code} ${message} ${detail}`);
  };
  process.on('warning', listener);
  return Object.defineProperty(lines, Symbol.dispose, { value: () => process.off('warning', listener) }) as never;
}
