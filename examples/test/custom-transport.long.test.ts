import { openPeer, type ClusterOptions, type Peer } from 'coterie';
import { transportSuite } from 'coterie/raft/testing';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { NetTransport } from '../src/custom-transport/net-transport.js';

async function freeAddress(): Promise<string> {
  const server = net.createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as net.AddressInfo;
  await once(server.close(), 'close');
  return `tcp://127.0.0.1:${port}`;
}

describe('a transport over node:net', () => {
  transportSuite(async () => new NetTransport(), test, { snapshots: 'required', silenceMs: 6_000 });

  test('loses no acknowledged write in a cluster of three processes, one of which is killed', async () => {
    const program = fileURLToPath(new URL('../dist/custom-transport/main.js', import.meta.url));
    const { stdout } = await promisify(execFile)(process.execPath, [program]);
    expect(stdout).toBe('1510 puts acknowledged over node:net, one member killed: 0 lost\n');
  });

  test('lets a cluster grow, and its founder leave', async () => {
    const open = async (name: string, cluster: (own: string) => object): Promise<Peer> => {
      const advertise = await freeAddress();
      const options = { id: 'growing', ...cluster(advertise) } as ClusterOptions;
      const peer = await openPeer({
        name,
        dataDir: ':memory:',
        advertise,
        transport: new NetTransport(),
        cluster: options,
      });
      onTestFinished(() => peer.close());
      await peer.ready();
      return peer;
    };
    const a = await open('a', (own) => ({ peers: { a: own } }));
    await a.put('k', 'v');
    const join = (await a.members.list()).map(({ url }) => url);
    const [b] = await Promise.all([open('b', () => ({ join })), open('c', () => ({ join }))]);
    await a.leave();
    expect((await b.get('k'))?.value).toBe('v');
    expect((await b.members.list()).map(({ name }) => name).sort()).toEqual(['b', 'c']);
  });

  test('has fewer than 150 lines', () => {
    const source = fs.readFileSync(new URL('../src/custom-transport/net-transport.ts', import.meta.url), 'utf8');
    expect(source.trimEnd().split('\n').length).toBeLessThan(150);
  });
});
