import { freePort } from '@coterie/examples/free-ports';
import { openPeer } from '@coterie/peer';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../src/index.js';

const secret = 'a secret that is long enough for a client';

it("one account cannot use up all of a member's watches or revision waiters", async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const account = { secret, roles: { '': 'write' } } as const;
  const peer = await openPeer({
    dataDir: ':memory:',
    ...{ name: 'a', listen: { port }, cluster: { id: 'c', secret: `${secret}, or a peer`, peers: { a: url } } },
    ...{ clients: { one: account, two: account }, limits: { watches: 8, revisionWaiters: 8 } },
  });
  onTestFinished(() => peer.close());
  await peer.ready();
  const open = async (name: string) => {
    const client = await connect({ name, urls: [url], cluster: { id: 'c', secret } });
    onTestFinished(() => client.close());
    return client;
  };
  const [one, two] = [await open('one'), await open('two')];
  const minRevision = (await one.put('k', 'before')).revision + 1;
  const refusal = { code: 'ERR_OVERLOADED', message: expect.stringContaining('(limit watches)') };

  const watches = Array.from({ length: 7 }, (_, at) => one.watch(`k${at}`));
  // This keeps them reachable. The garbage collector would otherwise close them, and free their places.
  onTestFinished(async () => {
    await Promise.all(watches.map((watch) => watch.close()));
  });
  await Promise.all(watches.map((watch) => watch.ready));
  await expect(one.watch('k').ready).rejects.toMatchObject(refusal);
  await two.watch('k').ready;

  // The client repeats the read that is refused.
  const waiting = Array.from({ length: 8 }, () => one.get('k', { minRevision }));
  await one.get('k');
  waiting.push(peer.get('k', { minRevision }));
  await peer.get('k');
  await peer.put('k', 'after');
  expect((await Promise.all(waiting)).map((entry) => entry?.value)).toEqual(Array(9).fill('after'));
}, 30_000);

it("returns complete results when their total size exceeds a member's send queue for one client", async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'c', secret, peers: { a: url } },
  });
  onTestFinished(() => peer.close());
  await peer.ready();
  const client = await connect({ urls: [url], cluster: { id: 'c', secret } });
  onTestFinished(() => client.close());
  await client.put('k', 'v'.repeat(1_000_000));
  const misses = await Promise.all(
    Array.from({ length: 25 }, () => client.put('k', '', { ifRevision: 1, timeoutMs: 25_000 })),
  );
  expect(misses.map((miss) => !miss.ok && miss.current?.value.length)).toEqual(Array(25).fill(1_000_000));
}, 30_000);

it("applies another caller's write before an account's backlog of transactions, and those in call order", async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  let other: Promise<{ readonly revision: number }> | undefined;
  // The other write is issued when the member has received the whole backlog.
  const allow = ({ within }: { within: (prefix: string) => boolean }): boolean => {
    if (within('last')) other ??= peer.put('other', '');
    return true;
  };
  const peer = await openPeer({
    dataDir: ':memory:',
    ...{ name: 'a', listen: { port }, cluster: { id: 'c', secret: `${secret}, or a peer`, peers: { a: url } } },
    clients: { one: { secret, allow } },
  });
  onTestFinished(() => peer.close());
  await peer.ready();
  const client = await connect({ name: 'one', urls: [url], cluster: { id: 'c', secret } });
  onTestFinished(() => client.close());
  await Promise.all([peer.put('k', ''), client.put('k', '')]);
  // Only transactions that read wait for their turn.
  const success = [client.op.get('k'), client.op.put('k', '')];
  const backlog = Array.from({ length: 1_000 }, (_, at) =>
    at % 100 === 99 ? client.put(at === 999 ? 'last' : 'k', '') : client.txn({ success }),
  );
  const revisions = (await Promise.all(backlog)).map(({ revision }) => revision);
  expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
  expect((await other)!.revision).toBeLessThan(revisions[990]!);
}, 30_000);
