import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { PeerCluster } from '../../../peer/test/e2e/processes/peer-cluster.js';
import { endProcesses, PeerProcess } from '../../../peer/test/e2e/processes/peer-process.js';
import { until } from '@coterie/test-support/until';
import { installRelease, lastRelease } from '../released/released-build.mjs';

const child = fileURLToPath(new URL('./tracing-child.mjs', import.meta.url));

interface Span {
  readonly name: string;
  readonly traceId: string;
  readonly id: string;
  readonly parent?: string;
  readonly pid: number;
}

/** Peers a, b and c, and clients, each in its own process with its own SDK. */
class Deployment implements AsyncDisposable {
  readonly #cluster: PeerCluster;
  readonly #processes = new Map<string, PeerProcess>();
  readonly #old: readonly string[];

  private constructor(cluster: PeerCluster, old: readonly string[]) {
    this.#cluster = cluster;
    this.#old = old;
  }

  /** @param old the processes that run the released build */
  static async start(old: readonly string[] = []): Promise<Deployment> {
    const cluster = await PeerCluster.of(['a', 'b', 'c'], { electionTimeoutMs: 2_000 });
    const all = new Deployment(cluster, old);
    if (old.length > 0) installRelease(lastRelease, path.join(cluster.folder, lastRelease));
    await Promise.all(cluster.names.map((name) => all.#spawn(name).call('open', cluster.options(name))));
    await Promise.all(cluster.names.map((name) => all.at(name).call('ready')));
    return all;
  }

  #spawn(name: string): PeerProcess {
    const build = this.#old.includes(name) ? path.join(this.#cluster.folder, lastRelease) : path.dirname(child);
    this.#processes.set(name, new PeerProcess([child, build]));
    return this.at(name);
  }

  at(name: string): PeerProcess {
    return this.#processes.get(name)!;
  }

  async connect(name: string, member: string): Promise<void> {
    const { id, peers } = this.#cluster.options(member).cluster;
    await this.#spawn(name).call('connect', { urls: [peers![member]], cluster: { id } });
  }

  async lead(name: string): Promise<void> {
    await until(`${name} leads`, async () => {
      await this.at(name).call('lead');
      const leaders = await Promise.all(this.#cluster.names.map((each) => this.at(each).call('leader')));
      return leaders.every((leader) => leader === name) || undefined;
    });
  }

  /** Each span of a trace as its path from the root, such as `request@a > coterie.put@a`. */
  async paths(traceId: string): Promise<string[]> {
    const processes = [...this.#processes];
    const all = await Promise.all(processes.map(([, process]) => process.call<Span[]>('spans')));
    const spans = all.flat().filter((span) => span.traceId === traceId);
    const pathOf = (span: Span | undefined): string => {
      if (span === undefined) return 'missing';
      const own = `${span.name}@${processes.find(([, { pid }]) => pid === span.pid)![0]}`;
      return span.parent === undefined ? own : `${pathOf(spans.find(({ id }) => id === span.parent))} > ${own}`;
    };
    return spans.map(pathOf).sort();
  }

  /** Checks the whole trace of a put. @param leader undefined if no span of the leader is expected */
  async expectPut(from: string, leader: string | undefined): Promise<string> {
    const key = `key of ${from}`;
    const value = String(performance.now());
    const traceId = await this.at(from).call<string>('put', key, value);
    for (const name of this.#cluster.names) expect(await this.at(name).call('get', key)).toBe(value);
    const put = `request@${from} > coterie.put@${from}`;
    const commit = leader === undefined ? [] : [`${put} > coterie.commit@${leader}`];
    expect(await this.paths(traceId)).toEqual([`request@${from}`, put, ...commit]);
    return traceId;
  }

  /** Everything in the data directories. */
  stored(): Buffer {
    const files = this.#cluster.names.flatMap((name) =>
      fs.readdirSync(this.#cluster.dataDir(name), { recursive: true, withFileTypes: true }),
    );
    const contents = files.filter((file) => file.isFile()).map((file) => path.join(file.parentPath, file.name));
    return Buffer.concat(contents.map((file) => fs.readFileSync(file)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#processes.values()].map((process) => process.kill()));
    await this.#cluster[Symbol.asyncDispose]();
  }
}

afterEach(async () => expect(await endProcesses()).toEqual([]));

test('puts and singleton calls are one trace across processes, and no trace id is stored', async () => {
  await using all = await Deployment.start();
  await all.lead('a');
  await all.connect('client', 'b');
  await all.connect('worker', 'c');
  const traceIds: string[] = [];
  for (const from of ['a', 'b', 'client']) traceIds.push(await all.expectPut(from, 'a'));
  await all.lead('c');
  for (const from of ['a', 'client']) traceIds.push(await all.expectPut(from, 'c'));

  for (const server of ['a', 'worker']) {
    await all.at(server).call('serve', server);
    for (const from of ['b', 'client']) {
      const traceId = await all.at(from).call<string>('call', server);
      const serve = `request@${from} > coterie.singleton.call@${from} > coterie.singleton.serve@${server}`;
      const paths = await all.paths(traceId);
      expect(paths).toContain(`${serve} > coterie.txn@${server} > coterie.commit@c`);
      expect(paths.filter((each) => !each.startsWith('request@'))).toEqual([]);
      traceIds.push(traceId);
    }
  }

  await all.at('c').call('stopTracing');
  traceIds.push(await all.expectPut('b', undefined));

  const stored = all.stored();
  expect(stored.includes('key of client')).toBe(true);
  for (const id of traceIds) expect(stored.includes(id) || stored.includes(Buffer.from(id, 'hex')), id).toBe(false);
});

test('traces continue through a member and a client of the last release', async () => {
  await using all = await Deployment.start(['c', 'old client']);
  await all.lead('c');
  await all.connect('client', 'c');
  await all.connect('old client', 'a');
  for (const from of ['a', 'client']) await all.expectPut(from, 'c');
  await all.lead('a');
  for (const from of ['c', 'old client']) await all.expectPut(from, 'a');

  for (const server of ['a', 'c']) await all.at(server).call('serve', server);
  for (const [from, server] of [
    ['client', 'c'],
    ['old client', 'a'],
  ] as const) {
    const paths = await all.paths(await all.at(from).call('call', server));
    expect(paths).toContain(`request@${from} > coterie.singleton.call@${from} > coterie.singleton.serve@${server}`);
  }
});
