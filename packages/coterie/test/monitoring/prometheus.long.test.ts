import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { lacks } from '@coterie/test-support/requirements';
import { connect, createConfig, createCron, createQueue, createRegistry, toPrometheusText } from '../../src/index.js';
import { start, type Running } from '../../../cli/test/command.js';
import { openSolo, read } from './readings.js';

const installed = ['prometheus', 'promtool'].every((program) => spawnSync(program, ['--version']).status === 0);
const shipped = (name: string): string =>
  fs.readFileSync(new URL(`../../../../monitoring/${name}`, import.meta.url), 'utf8');
const eventually = { timeout: 60_000, interval: 250 };

function temporaryDirectory(): string {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-prometheus-'));
  onTestFinished(() => fs.rmSync(directory, { recursive: true, force: true }));
  return directory;
}

function promtool(args: readonly string[], input = ''): void {
  const { status, stdout, stderr } = spawnSync('promtool', args, { input, encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
}

type Query = (expression: string) => Promise<readonly { metric: Record<string, string>; value: [number, string] }[]>;

/** Starts Prometheus with the shipped rules. Only waits of up to two minutes are shortened. */
async function startPrometheus(directory: string, targets: readonly string[]): Promise<Query> {
  const [rules, config] = [path.join(directory, 'alerts.yml'), path.join(directory, 'prometheus.yml')];
  fs.writeFileSync(rules, shipped('alerts.yml').replace(/for: (30s|1m|2m)$/gm, 'for: 3s'));
  const global = { scrape_interval: '1s', evaluation_interval: '1s' };
  const scrapes = [{ job_name: 'coterie', static_configs: [{ targets }] }];
  fs.writeFileSync(config, JSON.stringify({ global, rule_files: [rules], scrape_configs: scrapes }));
  const address = `127.0.0.1:${await freePort()}`;
  const args = [`--config.file=${config}`, `--storage.tsdb.path=${directory}/tsdb`, `--web.listen-address=${address}`];
  const child = spawn('prometheus', args, { stdio: 'ignore' });
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
  });
  await expect.poll(async () => (await fetch(`http://${address}/-/ready`)).status, eventually).toBe(200);
  return async (query) => {
    const response = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query }).toString()}`);
    const body = (await response.json()) as { error?: string; data: { result: Awaited<ReturnType<Query>> } };
    expect(body.error, query).toBeUndefined();
    return body.data.result;
  };
}

function dashboardQueries(): readonly string[] {
  const { panels } = JSON.parse(shipped('grafana-dashboard.json')) as { panels: { targets?: { expr: string }[] }[] };
  return panels
    .flatMap(({ targets = [] }) => targets)
    .map(({ expr }) => expr.replaceAll('$cluster', 'shop').replaceAll('$__rate_interval', '1m'));
}

/** These alerts depend on the machine that runs the test. They may be pending, but cannot fire in its time. */
const ofTheMachine = 'CoterieSlow.*|CoterieEventLoopBlocked|CoterieDiskFillingUp';

test.skipIf(lacks({ Prometheus: installed }))(
  'Prometheus scrapes three members, and the right alerts fire',
  { timeout: 240_000 },
  async () => {
    const directory = temporaryDirectory();
    const members: { name: string; listen: string; http: string }[] = [];
    for (const name of ['a', 'b', 'c'])
      members.push({ name, listen: `127.0.0.1:${await freePort()}`, http: `127.0.0.1:${await freePort()}` });
    const peers = members.map(({ name, listen }) => `${name}=ws://${listen}`).join(',');
    const serve = ({ name, listen, http }: (typeof members)[number]): Running => {
      const flags = { name, listen, http, peers, cluster: 'shop', 'data-dir': path.join(directory, name) };
      const running = start({}, ['serve', ...Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value])]);
      onTestFinished(async () => {
        running.child.kill('SIGKILL');
        await running.ended;
      });
      return running;
    };
    const running = members.map(serve);
    const query = await startPrometheus(
      directory,
      members.map(({ http }) => http),
    );
    const value = async (expression: string): Promise<number> => Number((await query(expression))[0]?.value[1]);
    const firing = async (): Promise<string[]> =>
      (await query('ALERTS{alertstate="firing"}')).map(({ metric }) =>
        `${metric['alertname']} ${metric['member'] ?? ''}`.trim(),
      );
    const status = async (route: string): Promise<number> => (await fetch(`http://${members[0]!.http}${route}`)).status;
    await Promise.all(running.map((each) => each.saw('is ready')));
    await expect.poll(() => value('sum(coterie_has_leader)'), eventually).toBe(3);

    // A healthy cluster.
    await using client = await connect({
      urls: members.map(({ listen }) => `ws://${listen}`),
      cluster: { id: 'shop' },
    });
    const watch = client.watch({ prefix: 'key/' });
    for (let i = 0; i < 50; i++) await client.put(`key/${i}`, 'value');
    await watch.close();
    // A put that the client resends to another member counts on both.
    await expect.poll(() => value('sum(coterie_proposals_total)'), eventually).toBeGreaterThanOrEqual(50);
    await expect.poll(() => value('min(count_over_time(coterie_term[1m]))'), eventually).toBeGreaterThan(5);
    for (const { http } of members)
      promtool(['check', 'metrics'], await (await fetch(`http://${http}/metrics`)).text());
    expect(dashboardQueries().length).toBeGreaterThan(20);
    for (const expression of dashboardQueries()) expect(await value(expression), expression).not.toBeNaN();
    expect(
      await query(`ALERTS{alertname!~"${ofTheMachine}"} unless ALERTS{alertname=~".*Down|.*Serving|.*Quorum"}`),
    ).toEqual([]);
    expect(await firing()).toEqual([]);

    // A dead member, then a lost quorum.
    running[2]!.child.kill('SIGKILL');
    await expect.poll(firing, eventually).toEqual(['CoterieMemberDown c']);
    await expect.poll(() => status('/readyz'), eventually).toBe(200);
    running[1]!.child.kill('SIGKILL');
    await expect.poll(firing, eventually).toEqual(['CoterieNoQuorum']);
    expect([await status('/readyz'), await status('/livez')]).toEqual([503, 200]);

    // Quotas are set through a peer, so one member returns in this process, without an HTTP port.
    await running[1]!.ended;
    await running[2]!.ended;
    serve(members[1]!);
    const [host, port] = members[2]!.listen.split(':');
    const urls = Object.fromEntries(members.map(({ name, listen }) => [name, `ws://${listen}`]));
    const place = { dataDir: path.join(directory, 'c'), listen: { host, port: Number(port) } };
    const peer = await openSolo('c', { ...place, cluster: { id: 'shop', peers: urls } });
    if (peer.status().role === 'leader') await peer.transferLeadership();
    await expect.poll(firing, eventually).toEqual([]);

    // A full quota.
    await peer.quotas.set({ bytes: (await read(peer, 'quota_used_bytes', { prefix: '' }))! + 10 });
    await expect(client.put('more', 'value')).rejects.toMatchObject({ code: 'ERR_NO_SPACE' });
    await expect.poll(async () => [...new Set(await firing())], eventually).toEqual(['CoterieQuotaFull']);
  },
);

test.skipIf(lacks({ Prometheus: installed }))(
  'promtool accepts the metrics of recipes, and the dashboard uses existing names',
  async () => {
    const peer = await openSolo();
    await createCron(peer).schedule('a "job"', '* * * * * *', () => undefined);
    await createQueue(peer, { name: 'a "queue"' }).counts();
    await createConfig(peer).namespace('pay').client();
    await createRegistry(peer)
      .service('pay')
      .call(() => 0, { timeoutMs: 50, fallback: () => 0 });
    await expect.poll(() => read(peer, 'cron_runs_total'), eventually).toBeGreaterThan(0);
    const snapshot = await peer.metrics();
    promtool(['check', 'metrics'], toPrometheusText(snapshot));
    const used = (shipped('alerts.yml') + shipped('grafana-dashboard.json')).match(/coterie_\w+/g)!;
    expect(used.filter((name) => !(name.replace(/_(bucket|sum)$/, '') in snapshot.metrics))).toEqual([]);
  },
);

/** For each alert, series with one sample a minute for which it alone fires after an hour. */
const faults: Record<string, Record<string, string>> = {
  MemberDown: { 'member_down{member="b"}': '1x60', is_leader: '1x60' },
  NoQuorum: { has_leader: '0x60' },
  PeerNotServing: { has_leader: '0x60', 'has_leader{peer="b"}': '1x60' },
  PeerStopped: { 'state{state="failed"}': '1x60' },
  Diverged: { diverged: '1x60' },
  SecondCluster: { other_cluster_peers: '1x60' },
  FrequentLeaderChanges: { leader_changes_total: '0+1x60', 'members{role="voter"}': '3x60' },
  WritesFailing: { 'proposals_total{result="timeout"}': '0+1x60', 'proposals_total{result="applied"}': '0+9x60' },
  CertificateExpiring: { 'certificate_expiry_timestamp_seconds{usage="listen"}': '86400x60' },
  QuotaFull: { 'proposals_total{result="no_space"}': '0+1x60' },
  QuotaFillingUp: { quota_used_bytes: '600+1x60', quota_bytes: '1000x60' },
  DiskFull: { disk_full: '1x60' },
  DiskFillingUp: { disk_available_bytes: '300-1x60', disk_size_bytes: '1000x60' },
  MemberLagging: { 'replication_lag_entries{member="b"}': '5000x60', 'member_down{member="b"}': '0x60' },
  ApplyLagging: { apply_lag_entries: '5000x60' },
  SlowDisk: {
    'wal_fsync_duration_seconds_bucket{le="1"}': '0+9x60',
    'wal_fsync_duration_seconds_bucket{le="+Inf"}': '0+9x60',
  },
  SlowCommits: {
    'commit_duration_seconds_bucket{le="1"}': '0+9x60',
    'commit_duration_seconds_bucket{le="+Inf"}': '0+9x60',
  },
  EventLoopBlocked: { event_loop_delay_seconds_sum: '0+30x60' },
  LocksLost: { 'locks_lost_total{kind="mutex"}': '0x55 1x5' },
  JobsFailing: { 'queue_jobs_failed_total{queue="mail"}': '0x55 1x5' },
  QueueBacklogGrowing: { 'queue_jobs{queue="mail",state="waiting"}': '0+5x60' },
  CronRunsFailing: { 'cron_runs_total{cron_job="report",result="error"}': '0x55 1x5' },
  CronJobSuspended: { 'cron_suspended{cron_job="report"}': '1x60' },
  BackupOverdue: { backup_due_timestamp_seconds: '60x60' },
  ConfigStale: { 'config_stale{config="pay"}': '1x60' },
};

test.skipIf(lacks({ Prometheus: installed }))('each unmodified rule fires for its own fault', () => {
  const directory = temporaryDirectory();
  const [rules, file] = [path.join(directory, 'alerts.yml'), path.join(directory, 'tests.yml')];
  fs.writeFileSync(rules, shipped('alerts.yml'));
  promtool(['check', 'rules', rules]);
  const { groups } = parse(shipped('alerts.yml')) as { groups: { rules: { alert: string }[] }[] };
  const tests = groups
    .flatMap((group) => group.rules)
    .map(({ alert }) => ({
      interval: '1m',
      input_series: Object.entries(faults[alert.slice('Coterie'.length)]!).map(([series, values]) => {
        const [name, labels = ''] = series.split(/[{}]/);
        const peer = labels.includes('peer=') ? '' : 'peer="a",';
        return { series: `coterie_${name}{cluster_id="shop",${peer}${labels}}`, values };
      }),
      promql_expr_test: [
        {
          expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
          eval_time: '1h',
          exp_samples: [{ labels: `{alertname="${alert}"}`, value: 1 }],
        },
      ],
    }));
  fs.writeFileSync(file, JSON.stringify({ rule_files: [rules], tests }));
  promtool(['test', 'rules', file]);
});

test.skipIf(lacks({ Prometheus: installed }))('backups that are on time, or not scheduled, raise no alert', () => {
  const directory = temporaryDirectory();
  const [rules, file] = [path.join(directory, 'alerts.yml'), path.join(directory, 'tests.yml')];
  fs.writeFileSync(rules, shipped('alerts.yml'));
  // Weekly; running for half an hour; removed; and on time, with a partitioned member that has an old value.
  const tests = [['604800x60'], ['1800x60'], ['0x60'], ['60+60x60', '60x60']].map((members) => ({
    interval: '1m',
    input_series: members.map((values, peer) => ({
      series: `coterie_backup_due_timestamp_seconds{cluster_id="shop",peer="${peer}"}`,
      values,
    })),
    promql_expr_test: [{ expr: 'ALERTS', eval_time: '1h', exp_samples: [] }],
  }));
  fs.writeFileSync(file, JSON.stringify({ rule_files: [rules], tests }));
  promtool(['test', 'rules', file]);
});

type Course = readonly [what: string, values: string, fires: boolean];

const failureCourses: readonly Course[] = [
  ['first appears at 1', '_x55 1x5', true],
  ['first appears at 0', '_x55 0x5', false],
  ['rises after a takeover', '7x54 1x5', true],
  ['is reset by a takeover', '7x54 0x5', false],
  ['rose long ago', '0x9 1x50', false],
  ['misses a scrape', '1x39 stale 1x19', false],
];
const courses: Record<string, readonly Course[]> = {
  'queue_jobs_failed_total{queue="mail"}': failureCourses,
  'cron_runs_total{cron_job="report",result="error"}': failureCourses,
  'cron_runs_total{cron_job="report",result="ok"}': [['appears and rises', '_x50 1+1x10', false]],
  'cron_suspended{cron_job="report"}': [
    ['lasts', '_x50 1x10', true],
    ['ends after two minutes', '_x50 1x2 stale', false],
  ],
  backup_last_success_timestamp_seconds: [
    ['is a month ahead', '2592000x60', true],
    ['is always a few seconds ahead', '5+60x60', false],
  ],
  'queue_jobs{queue="mail",state="delayed"}': [['grows', '0+5x60', false]],
  'queue_jobs{queue="mail",state="waiting"}': [
    ['grows unevenly', '50-2x9 100-2x9 150-2x9 200-2x9 250-2x9 300-2x10', true],
    ['grows across a takeover', '0+5x29 stale 155+5x29', true],
    ['is large and steady', '9000x60', false],
    ['drains after a bulk insert', '0x15 9000-10x44', false],
    ['has growing bursts that drain', '0+1x9 0+2x9 0+3x9 0+4x9 0+5x9 0+6x10', false],
  ],
};

test.skipIf(lacks({ Prometheus: installed }))('the alerts of queues and cron jobs fire only for faults', () => {
  const directory = temporaryDirectory();
  const [rules, file] = [path.join(directory, 'alerts.yml'), path.join(directory, 'tests.yml')];
  fs.writeFileSync(rules, shipped('alerts.yml'));
  const expr = 'count(last_over_time(ALERTS{alertstate="firing"}[30m]))';
  const tests = Object.entries(courses).flatMap(([series, each]) =>
    each.map(([what, values, fires]) => ({
      name: `${series} ${what}`,
      interval: '1m',
      input_series: [{ series: `coterie_${series}`, values }],
      promql_expr_test: [{ expr, eval_time: '1h', exp_samples: fires ? [{ labels: '{}', value: 1 }] : [] }],
    })),
  );
  fs.writeFileSync(file, JSON.stringify({ rule_files: [rules], tests }));
  promtool(['test', 'rules', file]);
});
