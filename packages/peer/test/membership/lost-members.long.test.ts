import { MemoryNetwork, type Transport } from '@coterie/raft';
import { createReadStream, createWriteStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { openPeer, restoreBackup, type Peer, type PeerOptions } from '../../src/index.js';
import { roster, untilRoster, type More } from './growing-cluster.js';

const deadAfterMs = 1500;
const listOf = (names: string): More => ({
  cluster: { peers: Object.fromEntries(names.split('').map((name) => [name, `memory://${name}`])) },
});
const through = (names: string): More => ({ cluster: { join: names.split('').map((name) => `memory://${name}`) } });

/** Peers with disks, on a network in memory. */
class Peers implements AsyncDisposable {
  readonly #root = mkdtempSync(path.join(tmpdir(), 'coterie-lost-'));
  readonly #network = new MemoryNetwork();
  readonly #transports = new Map<Peer, Transport>();
  readonly #common: More;

  constructor(common: More = {}) {
    this.#common = common;
  }

  dir(name: string): string {
    return path.join(this.#root, name);
  }

  async open(name: string, more: More): Promise<Peer> {
    const transport = this.#network.transport();
    const own = { name, transport, dataDir: this.dir(name), advertise: `memory://${name}` };
    const times = { electionTimeoutMs: 500, closeTimeoutMs: 1000, requestTimeoutMs: 20_000 };
    const cluster = { id: 'x', ...more.cluster };
    const peer = await openPeer({ ...own, ...times, ...this.#common, ...more, cluster } as PeerOptions);
    this.#transports.set(peer, transport);
    return peer;
  }

  async ready(names: string, more: More): Promise<Peer[]> {
    const peers = await Promise.all(names.split('').map((name) => this.open(name, more)));
    await Promise.all(peers.map((peer) => peer.ready({ timeoutMs: 30_000 })));
    return peers;
  }

  /** Starts a cluster of one, and restarts it with the `cluster.join` that lets further voters in. */
  async bootstrap(name: string): Promise<Peer> {
    const [first] = await this.ready(name, listOf(name));
    await first!.close();
    const url = `memory://${name}`;
    const [again] = await this.ready(name, { cluster: { peers: { [name]: url }, join: [url] } });
    return again!;
  }

  /** To the others, the peer has crashed. */
  async disconnect(peer: Peer): Promise<void> {
    await this.#transports.get(peer)!.close();
  }

  async kill(peer: Peer): Promise<void> {
    await this.disconnect(peer);
    await peer.close();
  }

  async killWhileLeaving(peer: Peer): Promise<void> {
    peer.onClose(() => this.disconnect(peer));
    await expect(peer.leave({ timeoutMs: 3000 })).rejects.toThrow();
    expect(peer.status().state).toBe('closed');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#transports.keys()].map((peer) => peer.close()));
    rmSync(this.#root, { recursive: true, force: true });
  }
}

describe('autopilot replaces a dead member that has no static peer list', () => {
  test.each([
    ['no peer list', {}],
    ['cluster.solo', { solo: true }],
    ['a peer list', { peers: { a: 'ws://127.0.0.1:1' } }],
  ] as const)('if it was restored with %s, and again after it has rejoined', async (_, restoredWith) => {
    await using peers = new Peers({ autopilot: { deadAfterMs } });
    await using service = await openPeer({ name: 'infra', dataDir: ':memory:', cluster: { id: 'infra', solo: true } });
    await service.backup(createWriteStream(peers.dir('backup')));
    const target = { name: 'a', dataDir: peers.dir('a'), cluster: { id: 'x', ...restoredWith } };
    await restoreBackup(createReadStream(peers.dir('backup')), target);
    const options = { cluster: { discovery: { kv: service, token: 't' } } };
    const [a] = await peers.ready('a', options);
    const [b] = await peers.ready('bcd', options);
    await peers.kill(a!);
    await untilRoster(b!, 'b c d');
    const [again] = await peers.ready('a', options);
    expect(roster(again!)).toBe('a? b c d');
    await peers.kill(again!);
    await untilRoster(b!, 'b c d');
  });

  test('if it was restored, and runs with a list of only itself', async () => {
    await using peers = new Peers({ autopilot: { deadAfterMs } });
    await using source = await openPeer({ name: 'old', dataDir: ':memory:', cluster: { id: 'x', solo: true } });
    await source.backup(createWriteStream(peers.dir('backup')));
    await restoreBackup(createReadStream(peers.dir('backup')), {
      name: 'a',
      dataDir: peers.dir('a'),
      cluster: { id: 'x' },
    });
    const a = await peers.bootstrap('a');
    const [b] = await peers.ready('bcd', through('a'));
    await peers.kill(a);
    await untilRoster(b!, 'b c d');
  });

  test('if it last restarted without its list, but not if it had gone back to its list', async () => {
    // Long enough that a restart on a busy machine does not count as a death.
    const deadAfterMs = 5000;
    await using peers = new Peers({ autopilot: { voters: 3, minVoters: 2, deadAfterMs } });
    const [a, b, c] = await peers.ready('abc', listOf('abc'));
    await peers.ready('d', { ...through('abc'), learner: true });
    const restart = async (peer: Peer, more: More): Promise<Peer> => {
      await peer.close();
      const [next] = await peers.ready(peer.name, more);
      await sleep(2500);
      return next!;
    };
    const listed = await restart(await restart(b!, through('ac')), listOf('abc'));
    await peers.kill(listed);
    await sleep(2 * deadAfterMs);
    expect(roster(a!)).toBe('a b c d?');
    await peers.ready('b', listOf('abc'));
    await peers.kill(await restart(c!, through('ab')));
    await untilRoster(a!, 'a b d?');
  });
});

describe('a member that is killed during leave()', () => {
  test.each(['its disk', 'an empty disk'])('votes again when it returns with %s', async (disk) => {
    await using peers = new Peers();
    const [a, , c] = await peers.ready('abc', listOf('abc'));
    await peers.killWhileLeaving(c!);
    await untilRoster(a!, 'a b c?');
    if (disk === 'an empty disk') rmSync(peers.dir('c'), { recursive: true });
    const [again] = await peers.ready('c', listOf('abc'));
    expect(roster(again!)).toBe('a b c');
  });

  test('is removed by autopilot', async () => {
    await using peers = new Peers({ autopilot: { deadAfterMs } });
    const a = await peers.bootstrap('a');
    const [, c] = await peers.ready('bc', through('a'));
    await peers.killWhileLeaving(c!);
    await untilRoster(a, 'a b');
  });

  test.each(['before', 'after'])('returns as a learner if it was demoted %s the kill', async (when) => {
    await using peers = new Peers();
    const [a, , c] = await peers.ready('abc', listOf('abc'));
    if (when === 'before') await a!.members.demote('c');
    await peers.killWhileLeaving(c!);
    if (when === 'after') await a!.members.demote('c');
    await peers.ready('c', listOf('abc'));
    await sleep(1500);
    expect(roster(a!)).toBe('a b c?');
  });
});

describe('with autopilot, a member that is needed as a voter is ready only when it votes', () => {
  const votersOf = (peer: Peer): string =>
    roster(peer)
      .replace(/\w\? ?/g, '')
      .trim();

  test.each([3, 5])('if it replaces a killed voter under a new name (%i voters wanted)', async (voters) => {
    await using peers = new Peers({ autopilot: { voters, minVoters: 3, deadAfterMs: 600_000 } });
    await peers.bootstrap('a');
    const [b, c] = await peers.ready('bc', through('a'));
    await peers.disconnect(b!);
    const [d] = await peers.ready('d', through('a'));
    expect(votersOf(d!)).toBe('a c d');
    await peers.disconnect(c!);
    const [e] = await peers.ready('e', through('a'));
    expect(votersOf(e!)).toBe('a d e');
  });

  test('if it restarts after it gave up its vote in close()', async () => {
    await using peers = new Peers({ autopilot: { voters: 3, minVoters: 1 }, closeTimeoutMs: 20_000 });
    const a = await peers.bootstrap('a');
    const [, c] = await peers.ready('bc', through('a'));
    await c!.close();
    await untilRoster(a, 'a b c?');
    const [again] = await peers.ready('c', through('a'));
    expect(roster(again!)).toBe('a b c');
  });
});

test('a peer with learner: true finishes its join as a learner, although a voter is down', async () => {
  await using peers = new Peers({ autopilot: { deadAfterMs: 600_000 } });
  await peers.bootstrap('a');
  const [b] = await peers.ready('bc', through('a'));
  await peers.disconnect(b!);
  const [d] = await peers.ready('d', { ...through('a'), learner: true });
  expect(roster(d!)).toBe('a b c d?');
});

test('after 129 removals, members that autopilot dropped can rejoin, but a removed one cannot', async () => {
  await using peers = new Peers({ autopilot: { voters: 1, deadAfterMs } });
  const a = await peers.bootstrap('a');
  const [early, late, removed] = await peers.ready('bcd', through('a'));
  await Promise.all([peers.kill(early!), peers.kill(removed!)]);
  await a.members.remove('d');
  await untilRoster(a, 'a c?');
  for (let count = 0; count < 129; count++) await a.members.remove(`other-${count}`);
  await peers.kill(late!);
  await untilRoster(a, 'a');
  await peers.ready('bc', through('a'));
  await expect(peers.ready('d', through('a'))).rejects.toMatchObject({ code: 'ERR_REMOVED' });
});
