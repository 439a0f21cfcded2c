import { freePort } from '@coterie/examples/free-ports';
import type { ChannelGap, Kv } from '@coterie/kv';
import { openPeer, type Peer } from '@coterie/peer';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../src/index.js';
import { clientOf, eventually, gatedMember } from './proxied-cluster.js';

const nothing = () => undefined;
const quiet = { debug: nothing, info: nothing, warn: nothing, error: nothing };

async function listen(kv: Kv) {
  const seen: string[] = [];
  const onGap = ({ resumed }: ChannelGap) => seen.push(resumed ? 'resumed' : 'gap');
  await kv.subscribe('c', ({ value }) => seen.push(value.slice(0, 20)), { onGap });
  return seen;
}

async function sampleOf(peer: Peer, name: string, label: string) {
  const { samples } = (await peer.metrics()).metrics[`coterie_channel_${name}_total`]!;
  return (samples.find(({ labels }) => Object.values(labels).includes(label)) as { value: number }).value;
}

test('subscriptions survive repeated reconnects, and each break is reported', async () => {
  const member = await gatedMember();
  const client = await clientOf([member]);
  const seen = await listen(client);
  for (let round = 0; round < 3; round++) {
    for (const gate of [member.front, member.advertised]) gate.cut();
    await eventually(() => expect(seen).toEqual(['gap']));
    await eventually(async () => expect(await member.peer.subscribers('c')).toEqual([]));
    const waiting = client.publish('c', 'queued');
    for (const gate of [member.front, member.advertised]) gate.heal();
    await waiting;
    await eventually(() => expect(seen.toSorted()).toEqual(['gap', 'queued', 'resumed']));
    seen.length = 0;
  }
});

test('a publish in flight at a disconnect has an unknown outcome, and later errors name the member', async () => {
  const member = await gatedMember();
  const client = await clientOf([member]);
  const seen = await listen(member.peer);
  await client.publish('c', 'first');
  member.front.answers = member.advertised.answers = false;
  const unanswered = client.publish('c', 'second');
  await eventually(() => expect(seen).toEqual(['first', 'second']));
  for (const gate of [member.front, member.advertised]) gate.cut();
  await expect(unanswered).rejects.toMatchObject({ code: 'ERR_NO_LEADER', outcome: 'unknown', retryable: false });
  await expect(client.publish('c', 'third', { timeoutMs: 300 })).rejects.toMatchObject({
    code: 'ERR_NO_LEADER',
    outcome: 'not-applied',
    message: expect.stringContaining(member.front.url),
  });
  for (const gate of [member.front, member.advertised]) gate.heal();
  await client.publish('c', 'fourth');
  expect(seen).toEqual(['first', 'second', 'fourth']);
});

test('a client that has stopped reading slows no publisher, and the metrics show it', async () => {
  const member = await gatedMember();
  const { peer, front, advertised } = member;
  const seen = await listen(await clientOf([member]));
  const publishAll = async () => {
    for (let n = 0; n < 5; n++) await peer.publish('c', String(n).repeat(8 << 20), { timeoutMs: 30_000 });
  };
  await front.congest(() => advertised.congest(publishAll));
  await eventually(() => expect(seen.slice(-3)).toEqual(['gap', 'resumed', '4'.repeat(20)]));
  expect(await sampleOf(peer, 'gaps', 'overflow')).toBe(1);
  expect(await sampleOf(peer, 'messages', 'published')).toBe(5);
  expect(await sampleOf(peer, 'bytes', 'delivered')).toBe(40 << 20);
});

test('gaps without onGap log one warning', async () => {
  const member = await gatedMember();
  const warnings: unknown[] = [];
  const logger = { ...quiet, warn: (_: object, text?: string) => void warnings.push(text) };
  const client = await clientOf([member], (options) => connect({ ...options, logger }));
  for (const name of 'ab') await client.subscribe(name, nothing);
  const seen = await listen(client);
  await member.peer.close();
  await member.reopen();
  await eventually(() => expect(seen).toEqual(['gap', 'resumed']));
  expect(warnings.filter((text) => String(text).includes('subscription'))).toHaveLength(1);
});

test('publishing needs write and subscribing read, also when a subscription is renewed', async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const [secret, own] = ['the-secret-of-the-members-0123456789', 'the-secret-of-the-client-0123456789ab'];
  const start = async (roles: Record<string, 'read' | 'write'>) => {
    const cluster = { id: 'roles', secret, peers: { a: url } };
    const peer = await openPeer({
      name: 'a',
      dataDir: ':memory:',
      listen: { port },
      cluster,
      clients: { app: { secret: own, roles } },
    });
    onTestFinished(() => peer.close());
    return peer;
  };
  const peer = await start({ 'news/': 'read', c: 'write' });
  const errors: unknown[] = [];
  await using client = await connect({
    urls: [url],
    name: 'app',
    cluster: { id: 'roles', secret: own },
    logger: { ...quiet, error: (fields: object) => void errors.push(fields) },
  });
  const heard: string[] = [];
  await peer.subscribe({ all: true }, ({ channel }) => heard.push(channel));
  const results = await Promise.allSettled([
    client.subscribe({ prefix: 'news' }, nothing),
    client.subscribe({ all: true }, nothing),
    client.subscribe('other', nothing),
    client.subscribers({ prefix: 'n' }),
    client.publish('news/1', ''),
    client.subscribe({ prefix: 'news/' }, nothing),
    client.subscribers({ prefix: 'news/' }),
    client.publish('c', ''),
  ]);
  const denied = { reason: { code: 'ERR_PERMISSION' } };
  expect(results).toMatchObject(results.map((_, at) => (at < 5 ? denied : { status: 'fulfilled' })));
  expect([results[4], heard]).toMatchObject([{ reason: { outcome: 'not-applied' } }, ['c']]);
  expect(await peer.subscribers({ all: true })).toEqual([]);

  const seen = await listen(client);
  const { signal } = await client.subscribe('news/1', nothing, { onGap: nothing });
  await peer.close();
  await start({ c: 'write' });
  await eventually(() => expect([signal.reason, seen]).toMatchObject([denied.reason, ['gap', 'resumed']]));
  expect(errors).toMatchObject([{ channel: '"news/"', code: 'ERR_PERMISSION' }]);
});

test('an idle publisher is disconnected, and a subscriber is not', async () => {
  const member = await gatedMember();
  const open = () => clientOf([member], (options) => connect({ ...options, idleTimeoutMs: 100 }));
  const [publisher, subscriber] = [await open(), await open()];
  const seen = await listen(subscriber);
  const connected = async () => (await member.peer.metrics()).metrics['coterie_clients']!.samples;
  for (const value of ['1', '2']) {
    await publisher.publish('c', value);
    await eventually(async () => expect(await connected()).toMatchObject([{ value: 1 }]));
  }
  await eventually(() => expect(seen).toEqual(['1', '2']));
});

test('a resumed subscription gets another gap if a member is still unreachable', async () => {
  const member = await gatedMember();
  const client = await clientOf([member]);
  await member.peer.members.add('absent', `ws://127.0.0.1:${await freePort()}`, { learner: true });
  const seen = await listen(client);
  for (const gate of [member.front, member.advertised]) gate.cut();
  await eventually(() => expect(seen).toEqual(['gap', 'gap']));
  for (const gate of [member.front, member.advertised]) gate.heal();
  await eventually(() => expect(seen).toEqual(['gap', 'gap', 'resumed', 'gap']));
});

test('a prefix is refused if it covers any name that the client may not read', async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const [secret, own] = ['the-secret-of-the-members-0123456789', 'the-secret-of-the-client-0123456789ab'];
  await using peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'allow', secret, peers: { a: url } },
    clients: { app: { secret: own, allow: ({ touches }) => !touches('shop/finance/') } },
  });
  await using client = await connect({ urls: [url], name: 'app', cluster: { id: 'allow', secret: own } });
  for (const what of [{ all: true }, { prefix: 'shop/' }, { prefix: 'shop/finance/1' }, 'shop/finance/1'] as const) {
    await expect(client.subscribe(what, nothing)).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
    await expect(client.subscribers(what)).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
  }
  for (const what of [{ prefix: 'shop/orders/' }, 'shop/']) {
    await client.subscribe(what, nothing);
    await client.subscribers(what);
  }
  expect(await peer.subscribers({ all: true })).toEqual([{ channel: 'shop/', count: 1 }]);
});
