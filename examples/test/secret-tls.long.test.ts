import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { bridge, connect, hostOf } from '../src/chaos/network/cables.js';
import { Namespace } from '../src/chaos/network/namespace.js';

const works = await Namespace.open().then(
  (namespace) => (namespace.close(), true),
  () => false,
);

const file = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));
const cli = file('../../packages/coterie/dist/cli/main.js');
const members = ['a', 'b', 'c'] as const;
const places = [...members, 'middle', 'outside'] as const;
type Place = (typeof places)[number];
const host = (place: Place): string => hostOf(places.indexOf(place));
/** The ports of `secret-tls/middle.mjs`. The members advertise its recording ports, so it sees all their traffic. */
const at = (port: number): string => `wss://${host('middle')}:${port}`;
const urls = members.map((_, i) => at(7001 + i));
const [relay, impostor] = [at(7010), at(7011)];
const [secret, key, value] = ['a secret of thirty-two characters', 'the-private-key', 'the-private-value'];

describe.skipIf(lacks({ 'network namespaces (Linux, root and ip)': works }))(
  "tls: 'secret' between machines",
  { timeout: 60_000 },
  () => {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-secret-tls-'));
    const namespaces = new Map<Place | 'hub', Namespace>();
    const children: { child: ChildProcess; ended: Promise<unknown> }[] = [];

    function start(place: Place, args: readonly string[], env: Readonly<Record<string, string>> = {}) {
      const [command, ...rest] = namespaces.get(place)!.inside([process.execPath, ...args]);
      const variables = { PATH: process.env['PATH'], COTERIE_CLUSTER: 'orders', COTERIE_SECRET: secret, ...env };
      const child = spawn(command!, rest, { cwd: folder, env: variables });
      let printed = '';
      for (const stream of [child.stdout, child.stderr])
        stream.setEncoding('utf8').on('data', (text: string) => (printed += text));
      const ended = once(child, 'close').then(([code]) => ({ code: code as number | null, printed }));
      children.push({ child, ended });
      const prints = (text: string) => expect.poll(() => printed, { timeout: 45_000 }).toContain(text);
      return { child, ended, prints };
    }
    const command = (line: string, url: string, env = {}) =>
      start('outside', [cli, ...line.split(' '), '--tls', 'secret', '--urls', url], env).ended;
    const serve = (place: Place, line: string, env = {}) =>
      start(place, [cli, 'serve', '--tls', 'secret', ...line.split(' ')], env);
    const captured = (name: string): string => fs.readFileSync(path.join(folder, name), 'latin1');
    const refused = (text: string): object => ({ code: 3, printed: expect.stringContaining(text) });

    /** Starts a process that tries to join, until it has reported this problem. */
    async function expectNoJoin(url: string, problem: string, env = {}): Promise<void> {
      const own = `--name d --data-dir d${children.length} --listen ${host('outside')}:7000`;
      const joiner = serve('outside', `${own} --join ${url}`, env);
      await joiner.prints(problem);
      joiner.child.kill('SIGKILL');
      await joiner.ended;
    }

    beforeAll(async () => {
      for (const place of ['hub', ...places] as const) namespaces.set(place, await Namespace.open());
      const hub = namespaces.get('hub')!;
      await hub.run(`ip link add name ${bridge} type bridge`, `ip link set ${bridge} up`);
      for (const [n, place] of places.entries()) await connect(hub, namespaces.get(place)!, n, places);
    }, 30_000);

    afterAll(async () => {
      for (const { child } of children) child.kill('SIGKILL');
      await Promise.all(children.map(({ ended }) => ended));
      for (const namespace of namespaces.values()) namespace.close();
      fs.rmSync(folder, { recursive: true, force: true });
    });

    test('three members form a cluster', async () => {
      await start('middle', [file('secret-tls/middle.mjs'), ...members.map(host)]).prints('listening');
      const peers = members.map((name, i) => `${name}=${urls[i]}`).join();
      const served = members.map((name) => serve(name, `--name ${name} --listen ${host(name)}:7000 --peers ${peers}`));
      for (const member of served) await member.prints('is ready');
      expect(await command(`put ${key} ${value}`, urls[0]!)).toMatchObject({ code: 0 });
      expect(await command(`get ${key}`, urls[2]!)).toEqual({ code: 0, printed: value });
    });

    test('a wrong secret can neither read nor join', async () => {
      const wrong = { COTERIE_SECRET: `not ${secret}` };
      expect(await command(`get ${key}`, urls.join(), wrong)).toMatchObject(refused('cluster.secret differs'));
      await expectNoJoin(urls[0]!, 'cluster.secret differs', wrong);
    });

    test('a proxy that terminates TLS gets only the handshake', async () => {
      expect(await command(`put ${key} ${value}`, relay)).toMatchObject(refused('cluster.secret differs'));
      await expectNoJoin(relay, 'cluster.secret differs');
      // The cluster id is part of the hello, so the proxy did decrypt what it relayed.
      expect(captured('relay')).toContain('orders');
      for (const word of [key, value, secret]) expect(captured('relay')).not.toContain(word);
    });

    test('a listener without the secret gets one hello per connection, although it welcomes the caller', async () => {
      expect(await command(`put ${key} ${value}`, impostor)).toMatchObject(refused('cluster.secret differs'));
      await expectNoJoin(impostor, 'cluster.secret differs');
      const positions = captured('impostor').trim().split('\n');
      expect(new Set(positions)).toEqual(new Set(['message 1']));
    });

    test('the cluster is unchanged, and the capture contains no key or value', async () => {
      const listed = await command('members --json', urls.join());
      expect(listed.printed.match(/(?<="name":")\w+/g)).toEqual(members);
      expect((await command(`history ${key}`, urls.join())).printed.trim().split('\n')).toHaveLength(1);
      expect(captured('capture').length).toBeGreaterThan(10_000);
      for (const word of [key, value, secret, 'orders', 'websocket']) expect(captured('capture')).not.toContain(word);
    });
  },
);
