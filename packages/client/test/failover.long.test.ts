import { freePort } from '@coterie/examples/free-ports';
import { lowestServedLevel } from '@coterie/kv/commands';
import { openPeer, openPeerEngine, type Peer } from '@coterie/peer';
import { createElections, createLocks } from '@coterie/recipes';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { connect, type Client } from '../src/index.js';

const names = ['a', 'b', 'c'] as const;
type Name = (typeof names)[number];

let root = '';
let urls: Readonly<Record<Name, string>>;
const peers = new Map<Name, Peer>();
const clients: Client[] = [];

async function start(name: Name): Promise<void> {
  const port = Number(new URL(urls[name]).port);
  const cluster = { id: 'failover', peers: urls };
  peers.set(name, await openPeer({ name, dataDir: path.join(root, name), listen: { port }, cluster }));
}

async function client(of: readonly Name[] = names): Promise<Client> {
  const opened = await connect({ urls: of.map((name) => urls[name]), cluster: { id: 'failover' } });
  clients.push(opened);
  return opened;
}

function leader(): Name {
  const [peer] = peers.values();
  return peer!.status().leader as Name;
}

beforeEach(async () => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-failover-'));
  const ports = await Promise.all(names.map(freePort));
  urls = { a: `ws://127.0.0.1:${ports[0]}`, b: `ws://127.0.0.1:${ports[1]}`, c: `ws://127.0.0.1:${ports[2]}` };
  await Promise.all(names.map(start));
  await Promise.all([...peers.values()].map((peer) => peer.ready()));
});

afterEach(async () => {
  for (const each of clients.splice(0)) await each.close();
  for (const peer of peers.values()) await peer.close();
  peers.clear();
  fs.rmSync(root, { recursive: true, force: true });
});

describe('a remote client', () => {
  it('applies each write once and in order during a rolling restart', async () => {
    const remote = await client();
    let stop = false;
    let calls = 0;
    const writer = (async () => {
      while (!stop) {
        const added = await Promise.all([remote.add('n', 1), remote.add('n', 1), remote.add('n', 1)]);
        expect(added.map(({ value }) => value)).toEqual([calls + 1, calls + 2, calls + 3]);
        calls += 3;
      }
    })();
    for (const name of names) {
      await peers.get(name)!.close();
      await start(name);
      await peers.get(name)!.ready();
    }
    stop = true;
    await writer;
    expect((await remote.get('n'))?.value).toBe(String(calls));
    expect(calls).toBeGreaterThan(3);
  }, 60_000);

  it('delivers every watch event once and in order when the leader shuts down', async () => {
    const remote = await client();
    const writer = await client();
    const watch = remote.watch({ prefix: 'w/' }, { initial: true });
    await watch.ready;
    const seen: (string | undefined)[] = [];
    const all = (async () => {
      for await (const { events } of watch) {
        for (const event of events) seen.push(event.type === 'put' ? event.entry.value : undefined);
        if (seen.length >= 200) return;
      }
    })();
    for (let i = 0; i < 200; i++) {
      await writer.put(`w/${i % 7}`, String(i));
      if (i === 60) await peers.get(leader())!.close();
    }
    await all;
    expect(seen).toEqual(Array.from({ length: 200 }, (_, i) => String(i)));
    for (const name of names) if (peers.get(name)!.status().state === 'closed') await start(name);
  }, 60_000);

  it('keeps a lease, a lock and a leadership across a failover', async () => {
    const remote = await client();
    const lock = await createLocks(remote, { ttlMs: 5_000 }).mutex('m').acquire();
    const lead = await createElections(remote, { ttlMs: 5_000 }).election('e').campaign();
    const lease = await remote.lease({ ttlMs: 3_000 });
    await remote.put('kept', 'v', { lease });
    const gone = leader();
    await peers.get(gone)!.close();
    await new Promise((resolve) => setTimeout(resolve, 4_000));
    expect([lock.held, lead.held, lease.held]).toEqual([true, true, true]);
    await lock.kv.put('under-lock', 'v');
    expect((await remote.get('kept'))?.value).toBe('v');
    await lock.release();
    await start(gone);
  }, 60_000);
});

it('opens a session only for writes, and removes it on close', async () => {
  const port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const { engine } = await openPeerEngine({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'one', peers: { a: url } },
  });
  await engine.ready(null, {});
  // A new cluster rises within about a second; before that no member knows how a session ends.
  while (engine.status.featureLevel < lowestServedLevel) await new Promise((resolve) => setTimeout(resolve, 20));
  const sessions = (): number => engine.replica!.machine.sessions.size;
  const remote = await connect({ urls: [url], cluster: { id: 'one' } });
  const before = sessions();
  await remote.get('x');
  expect(sessions()).toBe(before);
  await remote.put('x', '1');
  expect(sessions()).toBe(before + 1);
  await remote.close();
  expect(sessions()).toBe(before);
  await engine.close();
});
