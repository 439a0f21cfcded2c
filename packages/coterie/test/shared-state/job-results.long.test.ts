import { connect, createQueue, type CoterieError, type Kv } from 'coterie';
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { PeerCluster } from '../../../peer/test/e2e/processes/peer-cluster.js';
import { endProcesses } from '../../../peer/test/e2e/processes/peer-process.js';

/** A message of `result-worker.mjs`. A run is named `PID/NUMBER`. */
interface Report {
  readonly event: 'started' | 'completed';
  readonly id: string;
  readonly run: string;
}

const prefix = '~recipes/queue/q/';
const patiently = { timeout: 60_000 };
const kinds = ['plain', 'plain', 'flaky', 'plain', 'invalid'];

afterEach(async () => expect(await endProcesses()).toEqual([]));

/**
 * Replays the history, and checks that each result is stored in the revision that ends a claim.
 *
 * @returns by id, the run that wrote progress under that claim; undefined if that write had failed
 */
async function lastHolders(kv: Kv): Promise<Map<string, string | undefined>> {
  const { revision: last } = await kv.range({ prefix }, { countOnly: true });
  const progress = new Map<string, string>();
  const holders = new Map<string, string | undefined>();
  for await (const { revision, events } of kv.namespace(prefix).watch({ all: true }, { fromRevision: 1 })) {
    const changes = events.map((event) => ({ event, parts: event.entry.key.split('/') }));
    for (const { event, parts } of changes) {
      const [folder, name] = parts as [string, string];
      if (event.type !== 'put') continue;
      if (folder === 'running') progress.delete(name);
      if (folder === 'progress') progress.set(name, JSON.parse(event.entry.value) as string);
      if (folder !== 'results') continue;
      const claim = changes.find(({ parts: [state, , id] }) => state === 'running' && id === name);
      expect([claim?.event.type, holders.has(name)], `the end of ${name}`).toEqual(['delete', false]);
      holders.set(name, progress.get(claim!.parts[1]!));
    }
    if (revision >= last) break;
  }
  return holders;
}

test(
  'under kills of workers and leaders, each result is that of the completing run',
  { timeout: 240_000 },
  async () => {
    await using cluster = await (await PeerCluster.of(['a', 'b', 'c'])).startReady();
    const urls = Object.values(cluster.options('a').cluster.peers!);
    await using client = await connect({ urls, cluster: { id: 'e2e' }, requestTimeoutMs: 60_000, logger: false });
    const queue = createQueue<string, string>(client, {
      name: 'q',
      attempts: 3,
      backoff: 50,
      resultRetentionMs: 600_000,
    });
    const reports: Report[] = [];
    const startWorker = (): ChildProcess => {
      const child = fork(new URL('result-worker.mjs', import.meta.url), urls, { execArgv: [] });
      onTestFinished(() => void child.kill('SIGKILL'));
      return child.on('message', (report: Report) => reports.push(report));
    };

    const results = new Map<string, string>();
    let added = 0;
    let isLoading = true;
    const load = async (): Promise<void> => {
      while (isLoading) {
        const data = kinds[added % kinds.length]!;
        const id = `${data}-${added++}`;
        await queue.add(data, { id });
        results.set(id, await queue.result(id).catch((error: unknown) => (error as CoterieError).code));
      }
    };
    const kills = async (): Promise<void> => {
      const workers = [startWorker(), startWorker()];
      for (let round = 0; round < 4; round++) {
        const enough = results.size + 40;
        await expect.poll(() => results.size, patiently).toBeGreaterThan(enough);
        const victim = workers.shift()!;
        // A worker that has just started a job holds it.
        while (((await once(victim, 'message')) as [Report])[0].event !== 'started');
        victim.kill('SIGKILL');
        workers.push(startWorker());
        if (round % 2 === 0) continue;
        const leader = await cluster.leader();
        await cluster.kill(leader);
        await sleep(500);
        await cluster.start(leader);
        await cluster.ready([leader]);
      }
    };
    await Promise.all([...Array.from({ length: 24 }, load), kills().finally(() => (isLoading = false))]);

    expect(results.size).toBe(added);
    const holders = await lastHolders(client);
    const runsOf = (id: string, event: Report['event']): string[] =>
      reports.filter((report) => report.id === id && report.event === event).map(({ run }) => run);
    for (const [id, result] of results) {
      const status = await queue.get(id);
      const attempt = id.startsWith('flaky') ? 2 : 1;
      if (id.startsWith('invalid')) {
        expect([result, status], id).toMatchObject(['JOB_FAILED', { state: 'failed', attempt }]);
        continue;
      }
      expect(status, id).toMatchObject({ state: 'completed', attempt, result, progress: result });
      expect(holders.get(id) ?? result, id).toBe(result);
      // A killed worker may not have called its hook.
      expect([[], [result]], id).toContainEqual(runsOf(id, 'completed'));
    }
    expect([...holders.values()].filter(Boolean).length).toBeGreaterThan(0.8 * added);
    const repeated = [...results.keys()].filter((id) => id.startsWith('plain') && runsOf(id, 'started').length > 1);
    expect(repeated, 'the jobs of killed workers').not.toEqual([]);
    const { entries } = await client.namespace(prefix).range({ all: true }, { keysOnly: true, limit: 10_000 });
    expect(entries.filter(({ key }) => !/^(results|failed)\//.test(key))).toEqual([]);
  },
);
