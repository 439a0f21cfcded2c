import { freePorts } from '@coterie/examples/free-ports';
import { lacks } from '@coterie/test-support/requirements';
import { openPeer, openSharedPeer } from 'coterie';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openCluster, readerSecret, run, start, type Ended } from './command.js';

const timeout = 240_000;

test('any account may ask, and the store does not change', { timeout }, async () => {
  const { peer, env, close } = await openCluster();
  onTestFinished(close);
  const { revision } = await peer.put('key', 'value');
  const args = 'members can-stop b --wait 1m --name reader --json'.split(' ');
  const out = '{"name":"b","result":"can stop"}\n';
  expect(await run({ ...env, COTERIE_SECRET: readerSecret }, args)).toEqual({ code: 0, out, err: '' });
  expect(await peer.put('key', 'value')).toMatchObject({ revision: revision + 1 });
  expect(await run(env, 'members can-stop d --wait 1h'.split(' '))).toMatchObject({
    code: 2,
    err: expect.stringContaining("(a, b, c), not 'd'"),
  });
});

test.skipIf(lacks('signals'))('a voter that froze a moment ago does not count', { timeout }, async () => {
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, at) => ['abc'[at]!, `ws://127.0.0.1:${port}`]));
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-can-stop-'));
  const env = { COTERIE_CLUSTER: 'shop', COTERIE_URLS: peers['a']! };
  const canStop = (args: string, ...more: string[]): Promise<Ended> =>
    run(env, ['members', 'can-stop', ...args.split(' '), ...more]);
  const beforeTheStart = canStop('a --wait 2m --timeout 1s');
  expect(await canStop('a --timeout 2s')).toMatchObject({ code: 4 });

  const list = Object.entries(peers).map((pair) => pair.join('='));
  const serve = (args: string) => start(env, `serve --peers ${list.join()} ${args}`.split(' '), [], folder);
  const [a, c] = [serve('--name a --leader-priority 1'), serve('--name c')];
  const dataDir = path.join(folder, 'b');
  const cluster = { id: 'shop', peers };
  const b = await openSharedPeer({ name: 'b', dataDir, listen: { port: ports[1]! }, cluster, logger: false });
  onTestFinished(async () => {
    for (const { child } of [a, c]) child.kill('SIGKILL');
    await Promise.all([a.ended, b.close(), c.ended]);
    fs.rmSync(folder, { recursive: true });
  }, timeout);
  expect(await beforeTheStart).toMatchObject({ code: 0, out: 'a\tcan stop\n' });
  await expect.poll(async () => (await b.status()).leader, { timeout }).toBe('a');

  // The leader answers first, and then a follower.
  for (const via of [[], ['--data-dir', dataDir]]) {
    c.child.kill('SIGSTOP');
    expect(await canStop('a', ...via)).toMatchObject({ code: 1, err: expect.stringMatching(/of 3 voters.*'c' /) });
    expect(await canStop('c --wait 1m', ...via)).toMatchObject({ code: 0 });
    const waiting = canStop('a --wait 1m', ...via);
    c.child.kill('SIGCONT');
    expect(await waiting).toMatchObject({ code: 0 });
  }

  for (const { child } of [a, c]) child.kill('SIGSTOP');
  const withoutQuorum = await canStop('b --timeout 2s', '--data-dir', dataDir);
  expect(withoutQuorum).toMatchObject({ code: 4, err: expect.stringMatching(/^ERR_NO_LEADER.*majority/) });
});

test('the leader cannot stop while the others cannot reach each other', { timeout }, async () => {
  const ports = await freePorts(5);
  const [a = '', b = '', c = '', viaB = '', viaC = ''] = ports.map((port) => `ws://127.0.0.1:${port}`);
  const sockets: net.Socket[] = [];
  let broken = false;
  const proxies = [1, 2].map((at) =>
    net
      .createServer((socket) => {
        if (broken) return void socket.destroy();
        const onward = net.connect(ports[at]!, '127.0.0.1');
        for (const each of [socket, onward]) sockets.push(each.on('error', () => socket.destroy()));
        socket.pipe(onward).pipe(socket);
      })
      .listen(ports[at + 2], '127.0.0.1'),
  );
  const members = await Promise.all(
    [{}, { c: viaC }, { b: viaB }].map((detour, at) => {
      const cluster = { id: 'shop', peers: { a, b, c, ...detour } };
      const leaderPriority = at === 0 ? 1 : 0;
      return openPeer({
        name: 'abc'[at]!,
        dataDir: ':memory:',
        listen: { port: ports[at]! },
        cluster,
        leaderPriority,
        logger: false,
      });
    }),
  );
  onTestFinished(async () => {
    await Promise.all(members.map((member) => member.close()));
    for (const proxy of proxies) proxy.close();
  }, timeout);
  const canStop = (args: string): Promise<Ended> =>
    run({ COTERIE_CLUSTER: 'shop', COTERIE_URLS: a }, `members can-stop ${args}`.split(' '));
  await expect.poll(() => members[0]!.status().role, { timeout }).toBe('leader');
  expect(await canStop('a --wait 1m')).toMatchObject({ code: 0 });

  broken = true;
  for (const socket of sockets) socket.destroy();
  const err = expect.stringContaining("'b' cannot reach 'c'; 'c' cannot reach 'b'");
  for (const args of ['a', `a --urls ${a},${b},${c}`]) expect(await canStop(args)).toMatchObject({ code: 1, err });
  expect(await canStop('b --wait 1m')).toMatchObject({ code: 0 });
  broken = false;
  expect(await canStop('a --wait 1m')).toMatchObject({ code: 0 });
});
