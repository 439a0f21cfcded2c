import fs from 'node:fs';
import path from 'node:path';
import { pipeline } from 'node:stream/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { featureLevels } from '@coterie/kv/commands';
import type { Peer } from '../../src/index.js';
import type { Build } from './builds.js';
import type { Layout, SoloLayout } from './history.js';

/** The calls that a store, a peer and a shared peer have in common. */
export type Handle = Awaited<ReturnType<Build['openStore'] | Build['openSharedPeer']>> | Peer;

const id = 'shop';
/** Any history may roll back to the last release, so the level is held at its highest. */
const common = { logger: false, featureLevelMax: featureLevels.leasePages } as const;
const names = ['a', 'b', 'c'] as const;
export const electionTimeoutMs = 500;

/** Real data directories, the handles that have them open, and the newest backup. */
export class Site {
  layout: Layout;
  #handles: Handle[] = [];
  #ports: number[] | undefined;
  /** The parent of each member's directory. */
  readonly #data: string;
  readonly #copy: string;
  readonly #backup: string;

  /** @param root a path at which there is nothing yet */
  constructor(root: string, layout: Layout) {
    fs.mkdirSync(root);
    this.layout = layout;
    this.#data = path.join(root, 'data');
    this.#copy = path.join(root, 'copy');
    this.#backup = path.join(root, 'backup');
  }

  /** That of the first member, whether or not it leads. Undefined while nothing runs. */
  get handle(): Handle | undefined {
    return this.#handles[0];
  }

  get exists(): boolean {
    return fs.existsSync(this.#data);
  }

  get #dir(): string {
    return path.join(this.#data, names[0]);
  }

  /** @returns what was opened */
  async start(build: Build, shared: boolean): Promise<string> {
    if (this.layout === 'cluster') {
      await this.#startMembers(build);
      return 'a cluster';
    }
    if (this.layout === 'store') {
      this.#handles.push(await build.openStore({ dir: this.#dir, ...common }));
      return 'openStore';
    }
    const open = shared ? 'openSharedPeer' : 'openPeer';
    const cluster = { id, solo: true } as const;
    this.#handles.push(await build[open]({ name: names[0], cluster, dataDir: this.#dir, ...common }));
    return open;
  }

  async #startMembers(build: Build): Promise<void> {
    const ports = (this.#ports ??= await freePorts(names.length));
    const peers = Object.fromEntries(names.map((name, at) => [name, `ws://127.0.0.1:${ports[at]}`]));
    for (const [at, name] of names.entries()) {
      const own = { name, dataDir: path.join(this.#data, name), listen: { port: ports[at]! } };
      const timeouts = { electionTimeoutMs, requestTimeoutMs: 60_000 };
      this.#handles.push(await build.openPeer({ ...own, ...timeouts, cluster: { id, peers }, ...common }));
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#handles.splice(0).map((handle) => handle.close()));
  }

  /** Leaves the files as they are now, without anything that closing writes. */
  async crash(): Promise<void> {
    const filter = (file: string): boolean => !fs.lstatSync(file).isSocket();
    fs.cpSync(this.#data, this.#copy, { recursive: true, preserveTimestamps: true, filter });
    await this.stop();
    fs.rmSync(this.#data, { recursive: true });
    fs.renameSync(this.#copy, this.#data);
  }

  /** @param build reads the directory if it is stopped */
  async backUp(build: Build): Promise<void> {
    const file = fs.createWriteStream(this.#backup);
    if (this.handle !== undefined) await this.handle.backup(file);
    else await build.backUpOffline(this.#dir, {}, (chunks) => pipeline(chunks, file).then(() => ({})));
  }

  async restore(build: Build, layout: SoloLayout): Promise<void> {
    fs.rmSync(this.#data, { recursive: true });
    this.layout = layout;
    const file = fs.createReadStream(this.#backup);
    // The default jump depends on the clock, and a few restores between 1970 and today would use up all revisions.
    const bumpRevisions = 1_000;
    if (layout === 'store') await build.restoreStore(file, { dir: this.#dir, bumpRevisions });
    else await build.restoreBackup(file, { name: names[0], cluster: { id }, dataDir: this.#dir, bumpRevisions });
  }
}
