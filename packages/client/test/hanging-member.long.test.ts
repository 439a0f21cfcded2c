import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from '@coterie/peer';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { connect, type Client } from '../src/index.js';

const peers: Peer[] = [];
let child: ChildProcess | undefined;
let client: Client | undefined;

afterEach(async () => {
  await client?.close();
  child?.kill('SIGKILL');
  for (const peer of peers.splice(0)) await peer.close();
});

it.skipIf(lacks('signals'))(
  "a client's writes are applied exactly once while the leader is suspended, and after it resumes",
  async () => {
    const ports = await Promise.all(['a', 'b', 'c'].map(freePort));
    const [a, b, c] = ports.map((port) => `ws://127.0.0.1:${port}`) as [string, string, string];
    const cluster = { id: 'hanging', peers: { a, b, c } };
    const options = { name: 'c', dataDir: ':memory:', listen: { port: ports[2] }, cluster };
    const program = `
      import { openPeer } from '@coterie/peer';
      const peer = await openPeer(${JSON.stringify(options)});
      await peer.ready();
      console.log('ready');`;
    const args = ['--conditions=@coterie/modules', '--input-type=module', '-e', program];
    const member = (child = spawn(process.execPath, args, {
      cwd: import.meta.dirname,
      stdio: ['ignore', 'pipe', 'inherit'],
    }));
    for (const [i, name] of ['a', 'b'].entries())
      peers.push(await openPeer({ name, dataDir: ':memory:', listen: { port: ports[i]! }, cluster }));
    await Promise.all([once(member.stdout, 'data'), ...peers.map((peer) => peer.ready())]);
    // The signs of life of its sockets would take a minute.
    const remote = (client = await connect({ urls: [a, b, c], cluster: { id: 'hanging' }, keepAliveMs: 60_000 }));
    while ((await remote.status()).name !== 'c') {
      const leader = peers.find((peer) => peer.status().leader === peer.status().name);
      await leader?.transferLeadership({ to: 'c' }).catch(() => undefined);
      await sleep(50);
    }
    expect((await remote.add('n', 1)).value).toBe(1);
    member.kill('SIGSTOP');
    const added = await Promise.all([remote.add('n', 1), remote.add('n', 1), remote.add('n', 1)]);
    expect(added.map(({ value }) => value)).toEqual([2, 3, 4]);
    member.kill('SIGCONT');
    // What it had taken before it hung is on its way again.
    const there = await connect({ urls: [c], cluster: { id: 'hanging' } });
    expect((await there.get('n'))?.value).toBe('4');
    await there.close();
    expect((await remote.add('n', 1)).value).toBe(5);
  },
  60_000,
);
