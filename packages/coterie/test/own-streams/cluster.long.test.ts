import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { streamBackup } from '@coterie/client';
import { transportSuite } from '@coterie/raft/testing';
import { WsTransport } from '@coterie/transport-ws';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connect, openPeer, openSharedPeer } from '../../src/index.js';
import { closedAfterwards, eventually, secret, StreamNetwork } from './stream-network.js';

const seeds = Array.from({ length: Number(process.env['STREAM_SEEDS'] ?? 4) }, (_, at) => at + 1);

describe('the transport suite over streams', () => {
  let network: StreamNetwork;
  let seed = 0;
  transportSuite(
    async ({ address }) => {
      const streams = network.at(new URL(address).host);
      return new WsTransport({ listen: { streams }, insecure: true, limits: { connectTimeoutMs: 1_000 } });
    },
    (name, run) => {
      const own = ++seed;
      test(name, async () => {
        network = new StreamNetwork(own);
        // The suite expects no loss on a working link, so only handshakes are cut. Requests and snapshots dial once.
        Object.assign(network, { cutBits: 7, cutPercent: /request|snapshot/i.test(name) ? 0 : 25 });
        await run();
      });
    },
    { snapshots: 'required', dial: ({ host }) => network.connect('stranger', host) },
  );
});

/** Odd seeds use TLS. Without it, HTTP and WebSocket frames meet the streams directly. */
function world(seed: number) {
  const network = new StreamNetwork(seed);
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-streams-'));
  onTestFinished(() => fs.rmSync(root, { recursive: true, force: true }));
  const tls = seed % 2 === 1 ? ('secret' as const) : undefined;
  // Names that look like loopback get no special treatment.
  const url = (name: string): string => `${tls ? 'wss' : 'ws'}://${name}.localhost`;
  const cluster = { id: 'streams', secret, insecure: tls === undefined };
  const common = { logger: false as const, requestTimeoutMs: 40_000 };
  const limits = { pingIntervalMs: 200, backoffCapMs: 200, snapshotChunkBytes: 4096 };
  const member = (name: string) => ({
    ...common,
    name,
    dataDir: path.join(root, name),
    advertise: url(name),
    listen: { streams: network.at(`${name}.localhost`), tls, limits },
    cluster: { ...cluster, peers: { a: url('a'), b: url('b'), c: url('c') } },
    limits: { checkpointBytes: 4096, trailingEntries: 1, trailingBytes: 1, heldLogBytes: 1 },
    closeTimeoutMs: 3_000,
  });
  const own = network.at('client');
  const client = { ...common, streams: { dial: own.dial.bind(own) }, tls, cluster };
  return { network, url, cluster, member, client };
}

test.each(seeds)(
  'a client, a join, a snapshot and a failover work over faulty streams, seed %i',
  async (seed) => {
    const { network, url, cluster, member, client: options } = world(seed);
    network.cutPercent = 30;
    const peers = await Promise.all(
      ['a', 'b', 'c'].map(async (name) => closedAfterwards(await openPeer(member(name)))),
    );
    const leader = () =>
      eventually(() => peers.find((peer) => peer.status().role === 'leader') ?? expect.unreachable());
    const first = await leader();
    const client = closedAfterwards(await connect({ ...options, urls: [url(first.name)] }));
    const value = (at: number): string => String(at).repeat(2_000);
    for (let at = 0; at < 30; at++) await client.put(`k${at}`, value(at));

    const join = peers.map(({ name }) => url(name));
    const joiner = closedAfterwards(await openPeer({ ...member('d'), learner: true, cluster: { ...cluster, join } }));
    await joiner.ready();
    await joiner.get('k0');
    expect(JSON.stringify(await joiner.metrics())).toMatch(/"result":"installed"},"value":[1-9]/);

    const wrong = { ...cluster, secret: `not ${secret}` };
    await expect(connect({ ...options, urls: join, cluster: wrong })).rejects.toMatchObject({
      code: 'ERR_UNAUTHENTICATED',
    });
    const intruder = closedAfterwards(await openPeer({ ...member('e'), cluster: { ...wrong, join } }));
    await eventually(() => expect(intruder.ready({ timeoutMs: 300 })).rejects.toThrow(/does not admit/));
    await intruder.close();

    network.kill(`${(await leader()).name}.localhost`);
    for (let at = 30; at < 40; at++) await client.put(`k${at}`, value(at));
    for (let at = 0; at < 40; at++) expect(await joiner.get(`k${at}`)).toMatchObject({ value: value(at), version: 1 });
    expect((await client.members.list()).map(({ name }) => name).sort()).toEqual(['a', 'b', 'c', 'd']);
    expect(network.cuts).toBeGreaterThan(0);

    network.cutPercent = 0;
    let bytes = 0;
    for await (const chunk of streamBackup(client, {
      consistency: 'linearizable',
      signal: AbortSignal.timeout(30_000),
    }))
      bytes += chunk.length;
    expect(bytes).toBeGreaterThan(0);
  },
  120_000,
);

test('a shared peer reaches the other members over streams, also as their client', async () => {
  const { network, member } = world(1);
  const b = closedAfterwards(await openPeer(member('b')));
  closedAfterwards(await openPeer(member('c')));
  const shared = closedAfterwards(await openSharedPeer(member('a')));
  await shared.ready();
  await shared.put('k', 'through the host');
  await b.members.remove('a');
  await eventually(() => expect(shared.peer?.status().state).not.toBe('ready'));
  await shared.put('k', 'through another member');
  expect((await b.get('k'))?.value).toBe('through another member');
  expect(network.dials).toContain('a.localhost>b.localhost');
});
