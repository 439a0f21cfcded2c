import { freePort } from '@coterie/examples/free-ports';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { readerSecret, run } from './command.js';
import { ready, servedMembers, stop } from './served-members.js';

const { directory, serve } = servedMembers();
const freeUrl = async (scheme = 'http'): Promise<string> => `${scheme}://127.0.0.1:${await freePort()}`;
const shell = async (line: string, cwd?: string): Promise<string> =>
  (await promisify(execFile)('sh', ['-ec', line], { cwd })).stdout;
const etcdctl = (url: string, line: string, cwd?: string): Promise<string> =>
  shell(`etcdctl --endpoints ${url} --dial-timeout 20s --command-timeout 20s ${line}`, cwd);

async function etcdMember(name: string, scheme = 'http') {
  const [peer, client] = [await freeUrl(scheme), await freeUrl(scheme)];
  const listen = `--name ${name} --listen-peer-urls ${peer} --listen-client-urls ${client}`;
  const flags = `${listen} --initial-advertise-peer-urls ${peer} --advertise-client-urls ${client}`;
  return { peer, client, listen, flags, entry: `${name}=${peer}`, cwd: directory() };
}

test.skipIf(lacks('etcdctl', 'shell', 'signals'))(
  'a single member starts from ETCD_* variables with tuning',
  async () => {
    const { peer, client } = await etcdMember('');
    const variables = { ETCD_LISTEN_PEER_URLS: peer, ETCD_LISTEN_CLIENT_URLS: client, ETCD_SNAPSHOT_COUNT: '5000' };
    const member = serve(
      '--quota-backend-bytes=8589934592 --auto-compaction-retention=1 --max-request-bytes=10485760',
      variables,
    );
    await ready(member);
    expect(await etcdctl(client, 'put k v')).toBe('OK\n');
    expect((await fetch(`${client}/readyz`)).status).toBe(200);
    const env = { COTERIE_URLS: peer.replace('http', 'ws'), COTERIE_CLUSTER: 'etcd-cluster' };
    expect(JSON.parse((await run(env, ['status', '--json'])).out).quotas[0].bytes).toBe(2 ** 33);
    expect(await stop(member)).toBe(0);
  },
);

test("the metrics URL answers etcd's health probes", async () => {
  const [{ flags }, metrics] = [await etcdMember('a'), await freeUrl()];
  await ready(serve(`${flags} --listen-metrics-urls ${metrics} --quota-backend-bytes=-1`));
  for (const query of ['', '?exclude=NOSPACE&serializable=true'])
    expect(await (await fetch(`${metrics}/health${query}`)).text()).toBe('{"health":"true"}');
  expect((await fetch(`${metrics}/v3/kv/range`, { method: 'POST' })).status).toBe(404);
});

test.skipIf(lacks('etcdctl', 'shell', 'signals'))(
  'a static cluster grows after member add, and restarts without its initial flags',
  async () => {
    const members = [await etcdMember('infra0'), await etcdMember('infra1'), await etcdMember('infra2')];
    const token = '--initial-cluster-token etcd-cluster-1';
    const initial = `${token} --initial-cluster ${members.map(({ entry }) => entry).join()} --initial-cluster-state new`;
    const running = members.map(({ flags, cwd }) => serve(`${flags} ${initial}`, {}, cwd));
    await Promise.all(running.map(ready));
    await etcdctl(members[0]!.client, 'put k v');

    const added = await etcdMember('infra3');
    const printed = await etcdctl(members[1]!.client, `member add infra3 --peer-urls=${added.peer}`);
    const variables = Object.fromEntries([...printed.matchAll(/^(ETCD_\w+)="(.*)"$/gm)].map(([, k, v]) => [k!, v!]));
    const flags = `--listen-client-urls ${added.client} --listen-peer-urls ${added.peer}`;
    const refused = await serve(flags, variables, added.cwd).ended;
    expect(refused).toMatchObject({ code: 2, err: expect.stringContaining('--initial-cluster-token must be') });
    running.push(serve(`${flags} ${token}`, variables, added.cwd));
    await ready(running[3]!);
    expect(await etcdctl(added.client, 'get k')).toBe('k\nv\n');

    for (const each of running) expect(await stop(each)).toBe(0);
    await Promise.all([...members, added].map(({ listen, cwd }) => ready(serve(listen, {}, cwd))));
    expect(await etcdctl(members[2]!.client, 'get k')).toBe('k\nv\n');
    expect((await etcdctl(added.client, 'member list')).match(/infra\d/g)).toHaveLength(4);
  },
);

test.skipIf(lacks('etcdctl', 'shell', 'openssl'))("etcd's TLS flags secure both ports", async () => {
  const [a, b, cwd] = [await etcdMember('a', 'https'), await etcdMember('b', 'https'), directory()];
  const key = '-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes';
  await shell(
    `openssl req -x509 ${key} -subj /CN=ca -keyout ca.key -out ca.crt
    openssl req ${key} -subj /CN=member -keyout m.key -out m.csr
    echo subjectAltName=IP:127.0.0.1 > san
    openssl x509 -req -in m.csr -CA ca.crt -CAkey ca.key -CAcreateserial -extfile san -out m.crt`,
    cwd,
  );
  const tls = ['', 'peer-'].map(
    (p) => `--${p}client-cert-auth --${p}trusted-ca-file=ca.crt --${p}cert-file=m.crt --${p}key-file=m.key`,
  );
  const shared = `--initial-cluster ${a.entry},${b.entry} ${tls.join(' ')}`;
  await Promise.all([a, b].map(({ flags }) => ready(serve(`${flags} ${shared}`, {}, cwd))));
  expect(await etcdctl(a.client, '--cacert ca.crt --cert m.crt --key m.key put k v', cwd)).toBe('OK\n');
  await expect(etcdctl(b.client, '--cacert ca.crt --command-timeout 1s get k', cwd)).rejects.toThrow();
});

test.skipIf(lacks('etcdctl', 'shell'))('--insecure does not override accounts', async () => {
  const { flags, client, cwd } = await etcdMember('a');
  const clients = { app: { secret: readerSecret, roles: { '': 'write' } } };
  fs.writeFileSync(path.join(cwd, 'c.json'), JSON.stringify({ clients }));
  await ready(serve(`${flags} --config c.json --insecure`, {}, cwd));
  await expect(etcdctl(client, 'put k v')).rejects.toThrow('user name is empty');
  expect(await etcdctl(client, `--user 'app:${readerSecret}' put k v`)).toBe('OK\n');
});
