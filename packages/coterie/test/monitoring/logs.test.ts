import { Console } from 'node:console';
import { Writable } from 'node:stream';
import { MemoryNetwork } from '@coterie/raft';
import { pino } from 'pino';
import { expect, onTestFinished, test } from 'vitest';
import { openPeer } from '../../src/index.js';
import { openSolo, patiently, read } from './readings.js';

test('each member logs each leader once, through pino', async () => {
  const lines: Record<string, unknown>[] = [];
  const logger = pino({}, { write: (line: string) => lines.push(JSON.parse(line)) });
  const network = new MemoryNetwork();
  const cluster = { id: 'shop', peers: { a: 'memory://a', b: 'memory://b', c: 'memory://c' } };
  const open = (name: string) =>
    openPeer({ name, dataDir: ':memory:', cluster, logger, transport: network.transport(), electionTimeoutMs: 500 });
  const peers = await Promise.all(['a', 'b', 'c'].map(open));
  onTestFinished(async () => {
    await Promise.all(peers.map((peer) => peer.close()));
  });
  await Promise.all(peers.map((peer) => peer.ready()));
  const next = peers.find((peer) => peer.status().role !== 'leader')!;
  await next.transferLeadership({ to: next.name });
  await Promise.all(peers.map((peer) => peer.ready()));
  await next.put('k', 'v');

  const logged = (peer: string, event: string) =>
    lines.filter((line) => line['peer'] === peer && line['event'] === event);
  for (const peer of peers) {
    const changes = logged(peer.name, 'leader-changed');
    expect(changes.at(-1)).toMatchObject({ leader: next.name, term: next.status().term });
    expect(new Set(changes.map(({ term }) => term)).size).toBe(changes.length);
    expect(await read(peer, 'leader_changes_total')).toBe(changes.length);
    expect(logged(peer.name, 'members-loaded')).toHaveLength(1);
    expect(logged(peer.name, 'member-down')).toEqual([]);
  }
  expect(logged(next.name, 'role-changed').at(-1)).toMatchObject({ role: 'leader' });

  const gone = peers.find((peer) => peer !== next)!;
  await gone.close();
  await expect.poll(() => logged(next.name, 'member-down'), patiently).toMatchObject([{ member: gone.name }]);
  await next.put('k', 'w');
  expect(await read(next, 'member_down', { member: gone.name })).toBe(1);
  expect(await read(next, 'replication_lag_entries', { member: gone.name })).toBeGreaterThan(0);
  expect(logged(gone.name, 'state-changed').at(-1)).toMatchObject({ state: 'closed' });
});

test('a console prints the fields and the message', async () => {
  let text = '';
  const stream = new Writable({
    write: (chunk, _encoding, done) => {
      text += String(chunk);
      done();
    },
  });
  await openSolo('a', { logger: new Console(stream) });
  expect(text).toMatch(/event: 'leader-changed',\s+peer: 'a',\s+leader: 'a',[^}]+\} a new leader was elected/);
});

test('a logger that throws does not disturb the peer', async () => {
  let calls = 0;
  const fail = (): void => {
    throw new Error(`call ${++calls}`);
  };
  const peer = await openSolo('a', { logger: { debug: fail, info: fail, warn: fail, error: fail } });
  await peer.put('k', 'v');
  expect(calls).toBeGreaterThan(2);
  expect(peer.status().state).toBe('ready');
});
