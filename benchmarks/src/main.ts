// The benchmark suite: `npm run bench -- <suite> [--quick] [--json FILE] [--systems …]`, and more.
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { CoterieError } from '@coterie/errors';
import { checkBefore, readCommandLine, type CommandLine } from './command-line.js';
import { costUsage } from './costs/options.js';
import { interruption } from './interruption.js';
import { describeMachine } from './machine.js';
import type { Run } from './report/run.js';
import type { Suite, SuiteOptions } from './suite.js';

/**
 * A suite is a module of its own, loaded only when it runs: what one measures is not slowed by what another imports.
 * People type their names: one that was released stays.
 */
const suites: Readonly<Record<string, () => Promise<Suite>>> = {
  overview: async () => (await import('./cluster/cluster-suite.js')).overviewSuite,
  cluster: async () => (await import('./cluster/cluster-suite.js')).clusterSuite,
  network: async () => (await import('./cluster/cluster-suite.js')).networkSuite,
  commit: async () => (await import('./commit/commit-suite.js')).commitSuite,
  compare: async () => (await import('./commit/compare-suite.js')).compareSuite,
  budget: async () => (await import('./budget/budget-suite.js')).budgetSuite,
  backup: async () => (await import('./backup/backup-suite.js')).backupSuite,
  codec: async () => (await import('./micro/codec-suite.js')).codecSuite,
  store: async () => (await import('./store/store-suite.js')).storeSuite,
  lock: async () => (await import('./turns/turn-suite.js')).lockSuite,
  election: async () => (await import('./turns/turn-suite.js')).electionSuite,
  registry: async () => (await import('./registry/registry-suite.js')).registrySuite,
  config: async () => (await import('./config/config-suite.js')).configSuite,
  cache: async () => (await import('./shared-state/shared-state-suites.js')).cacheSuite,
  limiter: async () => (await import('./shared-state/shared-state-suites.js')).limiterSuite,
  topic: async () => (await import('./shared-state/shared-state-suites.js')).topicSuite,
  channels: async () => (await import('./channels/channels-suite.js')).channelsSuite,
  moleculer: async () => (await import('./channels/channels-suite.js')).moleculerSuite,
  groups: async () => (await import('./groups/groups-suite.js')).groupsSuite,
  queue: async () => (await import('./queue/queue-suite.js')).queueSuite,
  backlog: async () => (await import('./backlog/backlog-suite.js')).backlogSuite,
  adapters: async () => (await import('./adapters/adapters-suite.js')).adaptersSuite,
  app: async () => (await import('./app/app-suite.js')).appSuite,
  growth: async () => (await import('./growth/growth-suite.js')).growthSuite,
  costs: async () => (await import('./costs/costs-suite.js')).costsSuite,
  habits: async () => (await import('./habits/habits-suite.js')).habitsSuite,
  expiry: async () => (await import('./expiry/expiry-suite.js')).expirySuite,
  eventloop: async () => (await import('./eventloop/eventloop-suite.js')).eventloopSuite,
  failover: async () => (await import('./failover/failover-suite.js')).failoverSuite,
  footprint: async () => (await import('./footprint/footprint-suite.js')).footprintSuite,
  hostile: async () => (await import('./hostile/hostile-suite.js')).hostileSuite,
  'raft-micro': async () => (await import('./micro/raft-suite.js')).raftSuite,
  watch: async () => (await import('./micro/watch-suite.js')).watchSuite,
};

async function usage(): Promise<string> {
  const lines = await Promise.all(
    Object.entries(suites).map(async ([name, load]) => {
      const { summary, cases } = await load();
      const choice = cases.length === 0 ? [] : [`${' '.repeat(14)}cases: ${cases.join(', ')}`];
      return [`  ${name.padEnd(12)}${summary}`, ...choice].join('\n');
    }),
  );
  return [
    'usage: npm run bench -- [SUITE[,SUITE]] [OPTIONS]   (default: overview)',
    '       npm run bench -- publish   (writes the report, charts and tables of the runs in benchmarks/results)',
    '',
    ...lines,
    '',
    '  --quick        short rows, for a rough result',
    '  --repeat N     rounds per row (default 3; 2 for cluster, network, moleculer and app;',
    '                 1 for overview, channels and with --quick)',
    '  --seconds N    fixed measured time per row (overview, cluster, network, compare,',
    '                 cache, limiter, topic, channels, moleculer, adapters, app)',
    '  --rtt-ms N     delays each round trip between members (overview, cluster: default 0; network: 2)',
    '  --sync-ms N    delays each sync of a member, with the same defaults; needs strace',
    '  --systems A,B  only these: coterie, coterie-tls, coterie-remote, coterie-go, coterie-etcd3,',
    '                 coterie-budget, coterie-host, coterie-worker, coterie-solo, floor, etcd-go, etcd3,',
    '                 redlock, redis, redis-solo, bullmq, bullmq-solo, coterie-recommended,',
    '                 redis-recommended, redis-always, redis-always-recommended, coterie-thread,',
    '                 log-adapter, channel-adapter',
    '  --cases A,B    only these cases of the suite',
    '  --clients N,M  main rows with so many clients (default 1,64,1000; hand-overs: 50)',
    '  --jobs N       jobs per row or turn of the suite queue (backlog-large: ten times as many)',
    '  --minutes N    for how long the case hour goes on (default 60, 2 with --quick)',
    '  --against X    also measures a stored release, such as 0.9.0, or a built checkout',
    '                 (queue, costs, and the suites of --seconds except channels, moleculer and app)',
    ...costUsage,
    '  --json FILE    the figures as JSON as well',
    '  --html FILE    a self-contained report with charts',
    '  --urls A,B     measure your running cluster (overview, cluster), with --cluster ID [--name NAME] [--prefix P] [--insecure]',
    '                 and COTERIE_SECRET, COTERIE_CA_FILE, COTERIE_CERT_FILE, COTERIE_KEY_FILE',
    '  --data DIR     where data goes, so which disk is measured (default: the temporary folder)',
  ].join('\n');
}

interface Job {
  readonly asked: CommandLine;
  readonly suites: readonly Suite[];
}

/** @returns undefined after usage, when what is asked for cannot be done */
async function jobOf(args: readonly string[]): Promise<Job | undefined> {
  try {
    const asked = readCommandLine(args);
    const found: Suite[] = [];
    for (const name of asked.suites) {
      const load = Object.hasOwn(suites, name) ? suites[name] : undefined;
      if (load === undefined) throw new Error(`there is no suite "${name}"`);
      const suite = await load();
      checkBefore(asked, name, suite);
      found.push(suite);
    }
    return { asked, suites: found };
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${await usage()}`);
    return undefined;
  }
}

async function main(args: readonly string[]): Promise<number> {
  if (args.includes('--help') || args.includes('-h')) {
    console.log(await usage());
    return 0;
  }
  if (args[0] === 'publish') {
    if (args.length > 1) throw new Error('publish takes no arguments');
    const { publish } = await import('./report/publish.js');
    for (const file of await publish(path.resolve(fileURLToPath(import.meta.url), '../../..')))
      console.log(`wrote ${file}`);
    return 0;
  }
  const job = await jobOf(args);
  if (job === undefined) return 2;
  const { suites: names, json, html, data = os.tmpdir(), ...asked } = job.asked;
  const folder = fs.mkdtempSync(path.join(data, 'coterie-bench-'));
  // On exit, because a second Ctrl-C skips all `finally` blocks.
  process.once('exit', () => fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 }));
  const signal = interruption();
  try {
    const about = { suite: names.join(), at: new Date().toISOString(), quick: asked.quick, machine: describeMachine() };
    const { cpu, cores, memoryGiB, platform, node } = about.machine;
    console.log(`${cpu}, ${cores} cores, ${memoryGiB} GiB, ${platform}, Node ${node}`);
    const output: string[] = [];
    const print = (line: string): void => {
      output.push(line);
      console.log(line);
    };
    const options: SuiteOptions = { ...asked, folder, signal, print };
    const figures: Awaited<ReturnType<Suite['run']>>[] = [];
    for (const suite of job.suites) figures.push(await suite.run(options));
    const run: Run = {
      ...about,
      ...figures.reduce((all, one) => ({ ...all, ...one })),
      rows: figures.flatMap(({ rows }) => rows),
    };
    if (json !== undefined) fs.writeFileSync(json, `${JSON.stringify(run, undefined, 2)}\n`);
    if (html !== undefined) fs.writeFileSync(html, (await import('./report/html.js')).htmlReport(run, output));
    return (run.failures ?? []).length === 0 && run.leftover === undefined ? 0 : 1;
  } catch (error) {
    // Whatever an interruption breaks first, it is not the cause.
    throw signal.aborted ? signal.reason : error;
  }
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  // These come from the cluster of `--urls`, where a stack trace would not help.
  if (error instanceof CoterieError) console.error(`${error.code}: ${error.message}`);
  // A plain Error is a message for the user. Other classes point to a bug.
  else if (error instanceof Error && error.constructor === Error) console.error(error.message);
  else console.error(error instanceof Error ? (error.stack ?? error.message) : error);
  process.exitCode = 1;
}
