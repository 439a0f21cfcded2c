import fs from 'node:fs';
import path from 'node:path';
import { openPeer } from '@coterie/peer';
import { describe, expect, test } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { inTermsOfFlags } from '../src/serve/flag-names.js';
import { planOf } from '../src/serve/plan.js';
import { readSettings } from '../src/serve/sources.js';

const fresh = temporaryPaths();
const secret = 'the secret of this test';
const peers = { a: 'ws://127.0.0.1:7001', b: 'ws://127.0.0.1:7002' };
const member = `--name a --peers a=${peers.a},b=${peers.b}`;

/** A plan is only data: no address in these tests is dialed. Quote a path, which may contain spaces. */
async function plan(line: string, variables: Record<string, string | undefined> = {}) {
  const warnings: string[] = [];
  const warn = (_: object, message = ''): void => void warnings.push(message);
  const words = line.match(/"[^"]*"|\S+/g)?.map((word) => word.replace(/^"(.*)"$/, '$1')) ?? [];
  const settings = await readSettings(words, variables, (message) => warn({}, message));
  return { ...(await planOf(settings, { debug: warn, info: warn, warn, error: warn })), warnings, settings };
}

function file(name: string, content: string | Uint8Array): string {
  const directory = fresh();
  fs.mkdirSync(directory, { recursive: true });
  fs.writeFileSync(path.join(directory, name), content);
  return path.join(directory, name);
}

describe('flags, variables and files', () => {
  test('a flag overrides a variable, which overrides the file', async () => {
    const config = file('c.json', JSON.stringify({ name: 'a', cluster: 'file', dataDir: 'file', zone: 'file', peers }));
    const variables = { COTERIE_CONFIG: config, COTERIE_CLUSTER: 'variable', COTERIE_DATA_DIR: 'variable\r' };
    expect((await plan('--cluster flag', variables)).peer).toMatchObject({
      ...{ name: 'a', dataDir: 'variable', zone: 'file', cluster: { id: 'flag', peers } },
      listen: { host: '127.0.0.1', port: 7001 },
    });
  });

  const yaml = `# a comment\nname: a\ndata-dir: d\npeers:\n  a: ${peers.a}\n  b: ${peers.b}\nclients:\n  r: { secret: ${secret}, roles: { '': read } }\n`;
  const json = JSON.stringify({ name: 'a', dataDir: 'd', peers, clients: { r: { secret, roles: { '': 'read' } } } });
  test.each([
    ['c.yaml', `\ufeff${yaml.replaceAll('\n', '\r\n')}\r\n\r\n`],
    ['c.YML', yaml],
    ['c.json', `\ufeff${json}\r\n`],
    ['config', json],
  ])('%s is read as it was saved', async (name, content) => {
    const clean = await plan(`--config "${file('clean.yaml', yaml)}"`);
    expect(clean.peer.clients).toEqual({ r: { secret, roles: { '': 'read' } } });
    expect((await plan(`--config "${file(name, content)}"`)).peer).toEqual(clean.peer);
  });

  test('a file can have the shape of the options of openPeer', async () => {
    const options = {
      ...{ name: 'a', listen: { host: '::1', port: 7001 }, electionTimeoutMs: 500, autopilot: { voters: 5 } },
      cluster: { id: 'orders', peers, secret: [secret, `old ${secret}`] },
    };
    expect((await plan(`--config "${file('c.json', JSON.stringify(options))}"`)).peer).toMatchObject(options);
  });

  test.each(['secretFile', 'secret-file'])("an account's secret can come from %s", async (key) => {
    const config = file('c.yaml', `clients:\n  r: { ${key}: ${file('secret', secret)}, roles: { '': read } }`);
    expect((await plan(`${member} --config "${config}"`)).peer.clients).toEqual({
      r: { secret, roles: { '': 'read' } },
    });
  });

  test.each([
    ['dataDri: d', /^dataDri in .* did you mean dataDir\?/],
    ['data_dir: d', /did you mean dataDir\?/],
    ['cluster: { secrt: x }', /^cluster\.secrt in .* did you mean secret\?/],
    ['dataDir: a\ndata-dir: b', /repeats dataDir/],
    ['name: a\nname: b', /line 2: duplicate key/],
    ['name: [a]', /must be a single value/],
    ['secret:', /has no value/],
    ['dataDir:', /has no value/],
    ["dns: ''", /has no value/],
    ['cluster: { id: }', /has no value/],
    ['dataDir: ~/data', /dataDir in .* starts with ~/],
    ['', /is empty/],
  ])('the file %j is refused', async (text, message) => {
    await expect(plan(`--config "${file('c.yaml', text)}"`)).rejects.toThrow(message);
  });

  test.each([
    ['--data-dri d', 'did you mean --data-dir?'],
    ['--secret x', 'COTERIE_SECRET or --secret-file'],
    ['--ca-file=', '--ca-file is empty'],
    ['--data-dir=', '--data-dir is empty'],
    ['--data-dir=~/data', '--data-dir starts with ~'],
    ['--data-dir=~/data --listen-client-urls http://127.0.0.1:2379', '--data-dir starts with ~'],
    ['--name --cluster x', '--name needs a value'],
    ['serve.yaml', 'pass a file with --config'],
    ['--listen ws://127.0.0.1:7001', 'must be HOST:PORT'],
    [`--peers a=${peers.a}`, '--name is missing'],
    [`--name a --peers ${peers.a}`, 'NAME=URL'],
    [`${member},a=ws://127.0.0.1:7003`, "lists 'a' twice"],
    ['--name a --peers a=ws://0.0.0.0:7001', 'cannot dial'],
    ['--name a --peers a=wss://127.0.0.1:7001', '--cert-file and --key-file are required'],
    [`${member} --cert-file c --key-file k`, 'use wss:// URLs'],
    [`${member} --insecure=no`, 'must be true or false'],
  ])('%s is refused', async (line, message) => {
    await expect(plan(line)).rejects.toThrow(message);
  });

  test('a misspelled variable is reported, and unrelated ones are not', async () => {
    const variables = { COTERIE_LOGLEVEL: 'd', COTERIE_URLS: 'x', COTERIE_SERVICE_HOST: 'x', COTERIE_PORT: 'x' };
    expect((await plan(member, variables)).warnings).toEqual([
      'COTERIE_LOGLEVEL is ignored: did you mean COTERIE_LOG_LEVEL?',
    ]);
  });

  test('discovery and autopilot settings are passed on', async () => {
    const line = '--dns svc.test:7100 --expect 3 --dns-servers 127.0.0.1:5353 --voters 5 --dead-after 1m30s';
    const { peer } = await plan(line);
    expect(peer).toMatchObject({
      cluster: { dns: 'svc.test:7100', expect: 3, dnsServers: ['127.0.0.1:5353'] },
      ...{ listen: { host: '0.0.0.0', port: 7100 }, autopilot: { voters: 5, deadAfterMs: 90_000 } },
    });
    expect([peer.name, peer.advertise, peer.cluster.peers]).toEqual([undefined, undefined, undefined]);
  });

  test("the library's messages name flags", async () => {
    const { settings } = await plan(member, { COTERIE_CLUSTER: 'x' });
    expect(inTermsOfFlags('cluster.peers.b is wrong: correct cluster.id, or set cluster.insecure.', settings)).toBe(
      '--peers (b) is wrong: correct COTERIE_CLUSTER, or set --insecure.',
    );
  });
});

describe("etcd's flags", () => {
  const local = '--listen-peer-urls http://localhost:2380';

  test('a member of a static cluster', async () => {
    const { peer, gateways } = await plan(`-name infra0 --initial-advertise-peer-urls http://10.0.1.10:2380
      --listen-peer-urls http://10.0.1.10:2380 --listen-client-urls http://10.0.1.10:2379,http://127.0.0.1:2379
      --advertise-client-urls http://10.0.1.10:2379 --initial-cluster-token etcd-cluster-1
      --initial-cluster infra0=http://10.0.1.10:2380,infra1=http://10.0.1.11:2380 --initial-cluster-state new --insecure`);
    expect(peer).toMatchObject({
      ...{ name: 'infra0', dataDir: 'infra0.etcd', listen: { host: '10.0.1.10', port: 2380 }, autoCompact: false },
      cluster: { id: 'etcd-cluster-1', peers: { infra0: 'ws://10.0.1.10:2380', infra1: 'ws://10.0.1.11:2380' } },
    });
    expect(gateways).toMatchObject([
      { host: '10.0.1.10', port: 2379, open: true, advertise: ['http://10.0.1.10:2379'] },
      { host: '127.0.0.1', port: 2379, open: true },
    ]);
  });

  test("a token that differs from the directory's cluster id is ignored with a warning", async () => {
    const dataDir = fresh();
    await (await openPeer({ name: 'a', dataDir, cluster: { id: 'old', solo: true } })).close();
    const flags = `${local} --name a --data-dir "${dataDir}" --initial-cluster-token`;
    expect((await plan(`${flags} old`)).warnings).toEqual([]);
    const warnings = [expect.stringMatching(/^--initial-cluster-token 'new' is ignored: .* 'old'/)];
    expect(await plan(`${flags} new`)).toMatchObject({ peer: { cluster: { id: 'old' } }, warnings });
  });

  test('--split-deletes applies to the gateways', async () => {
    const { gateways } = await plan('--listen-client-urls http://127.0.0.1:2379 --split-deletes');
    expect(gateways).toMatchObject([{ splitDeletes: true }]);
  });

  test('a single member may advertise a wildcard address, as in container commands', async () => {
    const url = 'http://0.0.0.0:2380';
    const flags = `--name s1 --listen-peer-urls ${url} --initial-advertise-peer-urls ${url} --insecure`;
    for (const initial of ['', `--initial-cluster s1=${url}`]) {
      expect((await plan(`${flags} ${initial}`)).peer).toMatchObject({
        ...{ listen: { host: '0.0.0.0', port: 2380 }, advertise: 'ws://127.0.0.1:2380' },
        cluster: { peers: { s1: 'ws://127.0.0.1:2380' } },
      });
    }
    await expect(plan(`${flags} --initial-cluster s1=${url},s2=http://10.0.1.11:2380`)).rejects.toThrow('cannot dial');
  });

  test('a negative quota means no limit', async () => {
    for (const flag of ['--quota-backend-bytes=-1', '--quota-backend-bytes -1'])
      expect((await plan(`${local} ${flag}`)).quotaBytes).toBe(Number.MAX_SAFE_INTEGER);
  });

  test.each([
    ...['--downgrade-check-time=5s', '--bootstrap-defrag-threshold-megabytes=100'],
    ...[
      '--enable-distributed-tracing',
      '--distributed-tracing-sampling-rate=10',
      '--peer-skip-client-san-verification',
    ],
  ])('%s of etcd 3.6 is ignored with a warning', async (flag) => {
    expect((await plan(`${local} ${flag}`)).warnings).toEqual([expect.stringContaining('is ignored')]);
  });

  test("ETCD_* variables apply unless the addresses are given with Coterie's flags", async () => {
    const variables = { ETCD_NAME: 'e', ETCD_LISTEN_PEER_URLS: 'http://127.0.0.1:2390', ETCD_VERSION: '3' };
    expect(await plan('', variables)).toMatchObject({ peer: { name: 'e' }, gateways: [{ port: 2379 }], warnings: [] });
    expect(await plan(member, variables)).toMatchObject({ peer: { name: 'a' }, gateways: [] });
  });

  test("etcd's configuration file", async () => {
    const text = `name: e\nwal-dir:\nlisten-peer-urls: http://localhost:2380\nproxy: 'off'\nforce-new-cluster: false
peer-transport-security:\n  cert-file:\n  auto-tls: false\nlog-outputs: [stderr]\nelection-timeout: 2000\n`;
    const { peer } = await plan(`--config-file "${file('etcd.conf.yml', text)}"`);
    expect(peer).toMatchObject({ name: 'e', electionTimeoutMs: 2_000, listen: { host: '127.0.0.1', port: 2380 } });
  });

  test('tuning flags are applied, or ignored with a warning', async () => {
    const tuned = await plan(`${local} --heartbeat-interval=250 --auto-compaction-retention 8 --snapshot-count=5000
      --quota-backend-bytes 8589934592 --experimental-initial-corrupt-check --pre-vote --max-txn-ops 1024`);
    expect(tuned).toMatchObject({ quotaBytes: 2 ** 33, peer: { heartbeatMs: 250, limits: { historyMs: 28_800_000 } } });
    expect(tuned.peer).not.toHaveProperty('autoCompact');
    expect(tuned.warnings.map((each) => each.split(' ')[0])).toEqual([
      ...['--snapshot-count', '--experimental-initial-corrupt-check', '--pre-vote', '--max-txn-ops'],
    ]);
    const { peer } = await plan(`${local} --auto-compaction-mode revision --auto-compaction-retention 1000`);
    expect(peer.limits).toMatchObject({ historyRevisions: 1_000, historyMs: 1 });
  });

  test.each([
    ['--force-new-cluster', 'coterie recover'],
    ['--peer-auto-tls', 'create certificates'],
    ['--peer-cert-allowed-cn x', 'is not supported'],
    ['--discovery-srv example.test', '--dns'],
    ['--listen-client-urls unix://socket:0', 'Unix sockets'],
    ['--listen-client-urls https://127.0.0.1:2379', '--cert-file and --key-file'],
    ['--initial-cluster a=http://127.0.0.1:2380', "'default' is not in --initial-cluster"],
    ['--initial-cluster default=https://127.0.0.1:2380', 'must use https://'],
    ['--initial-cluster-state existing', 'needs the other members'],
    [member, 'cannot be combined with --peers'],
  ])('%s is refused', async (line, message) => {
    await expect(plan(`${local} ${line}`)).rejects.toThrow(message);
  });

  test("a directory with etcd's data is refused", async () => {
    const dataDir = fresh();
    fs.mkdirSync(path.join(dataDir, 'member', 'snap'), { recursive: true });
    await expect(plan(`${local} --data-dir "${dataDir}"`)).rejects.toThrow('make-mirror');
    expect(fs.readdirSync(dataDir)).toEqual(['member']);
  });

  test.each([
    ['127.0.0.1', '', true],
    ['127.0.0.1', 'secret', 'although COTERIE_SECRET is set'],
    ['127.0.0.1', 'secret insecure', true],
    ['127.0.0.1', 'clients', false],
    ['0.0.0.0', '', 'from beyond this machine'],
    ['0.0.0.0', 'insecure', true],
    ['0.0.0.0', 'clients', 'passwords'],
    ['0.0.0.0', 'clients insecure', false],
  ])('the gateway on %s with "%s": open is %s', async (host, given, outcome) => {
    const config = file('c.json', JSON.stringify({ clients: { r: { secret, roles: { '': 'read' } } } }));
    const planned = plan(`${local} --listen-client-urls http://${host}:2379`, {
      COTERIE_SECRET: given.includes('secret') ? secret : undefined,
      COTERIE_CONFIG: given.includes('clients') ? config : undefined,
      COTERIE_INSECURE: String(given.includes('insecure')),
    });
    if (typeof outcome === 'string') await expect(planned).rejects.toThrow(outcome);
    else expect((await planned).gateways).toMatchObject([{ open: outcome }]);
  });
});

describe('--console', () => {
  const secured = { COTERIE_SECRET: secret };
  const consolesOf = async (line: string, variables = {}) =>
    (await plan(`${member} ${line}`, variables)).http.map((each) => each.console);

  test('is off by default, and open only on loopback without security', async () => {
    expect(await consolesOf('--http 127.0.0.1:9001')).toEqual([undefined]);
    expect(await consolesOf('--console --http 127.0.0.1:9001,0.0.0.0:9002')).toMatchObject([{ open: true }, undefined]);
    expect(await consolesOf('--console --http 127.0.0.1:9001', secured)).toMatchObject([{ open: false }]);
    expect(await consolesOf('--console --console-read-only --http 0.0.0.0:9001 --insecure', secured)).toMatchObject([
      { open: false, insecure: true, readOnly: true },
    ]);
  });

  test.each([
    ['--console', {}, 'needs an address'],
    ['--console-read-only', {}, 'needs --console'],
    ['--console --http 0.0.0.0:9001 --insecure', {}, 'every visitor of 0.0.0.0:9001 full access'],
    ['--console --http 0.0.0.0:9001', secured, 'without TLS'],
    ['--console --http https://0.0.0.0:9001', secured, '--key-file are required'],
    ['--console --http 9001 --console-hosts https://ops.example.com', {}, 'must list host names'],
  ])('%s is refused', async (line, variables, message) => {
    await expect(consolesOf(line, variables)).rejects.toThrow(message);
  });
});

describe('--tls secret', () => {
  const variables = { COTERIE_SECRET: `${secret}, long enough` };
  const secure = member.replaceAll('ws:', 'wss:');

  test('comes from a flag, a variable or a file', async () => {
    const plans = await Promise.all([
      plan(`${secure} --tls secret`, variables),
      plan(secure, { ...variables, COTERIE_TLS: 'secret' }),
      plan(`${secure} --config "${file('c.yaml', 'tls: secret')}"`, variables),
      plan(`${secure} --config "${file('c.yaml', 'listen: { port: 7001, tls: secret }')}"`, variables),
      plan('--initial-advertise-peer-urls https://127.0.0.1:2380 --tls secret --insecure', variables),
    ]);
    for (const { peer } of plans) expect([peer.listen?.tls, peer.advertise?.slice(0, 4)]).toEqual(['secret', 'wss:']);
  });

  test('leaves the certificate to the HTTP listener', async () => {
    const flags = '--tls secret --http https://127.0.0.1:9000 --cert-file c --key-file k';
    const { peer, http } = await plan(`${secure} ${flags}`, variables);
    expect([peer.listen?.tls, http[0]?.tls?.certFile]).toEqual(['secret', 'c']);
  });

  test.each([
    ['--tls yes', /^--tls must be the word 'secret'$/],
    ['--tls secret --cert-file c --key-file k --ca-file a', /^--cert-file is used by no listener, because --tls /],
    ['--tls secret --http https://127.0.0.1:9000 --cert-file c --key-file k --ca-file a', /^--ca-file is used by no/],
    ['--tls secret --trusted-ca-file a', /^--trusted-ca-file is used by no listener/],
    ['--tls secret --peer-key-file k', /^--tls cannot be combined with --peer-key-file$/],
    ['--tls secret --peer-cert-file c --peer-key-file k', /^--tls cannot be combined with --peer-cert-file$/],
  ])('refuses %s', async (flags, message) => {
    await expect(plan(`${secure} ${flags}`, variables)).rejects.toThrow(message);
  });
});
