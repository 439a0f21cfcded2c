import { MemoryNetwork } from '@coterie/raft';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { openPeer, type Peer, type PeerOptions } from '../../src/index.js';
import { roster, untilProblem, untilRoster } from './growing-cluster.js';

const opened: Peer[] = [];
afterEach(() => Promise.all(opened.splice(0).map((peer) => peer.close())));

type Open = (name: string, cluster: object, more?: Partial<PeerOptions>) => Promise<Peer>;

function opener(): Open {
  const network = new MemoryNetwork();
  return async (name, cluster, more) => {
    const options = { name, transport: network.transport(), advertise: `memory://${name}`, electionTimeoutMs: 300 };
    const peer = await openPeer({
      dataDir: ':memory:',
      ...options,
      ...more,
      cluster: { id: 'x', ...cluster } as PeerOptions['cluster'],
    });
    opened.push(peer);
    return peer;
  };
}

const join = ['memory://a'];
const alone = { peers: { a: 'memory://a' } };

test('a founder that has just left rejoins with an empty directory', async () => {
  const open = opener();
  const peers = { a: 'memory://a', b: 'memory://b' };
  const [a, b] = await Promise.all([open('a', { peers }), open('b', { peers })]);
  await b.leave();
  await (await open('b', { peers })).ready();
  await untilRoster(a, 'a b');
});

test('a peer that was removed, rejoined, was dropped and removed again gets ERR_REMOVED on restart', async () => {
  const dataDir = mkdtempSync(path.join(tmpdir(), 'coterie-members-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const open = opener();
  const a = await open('a', alone, { autopilot: { voters: 1, minVoters: 1, deadAfterMs: 1000 } });
  await a.members.remove('b');
  const b = await open('b', { join }, { dataDir });
  await b.ready();
  await b.close();
  await untilRoster(a, 'a');
  await a.members.remove('b');
  await expect((await open('b', { join }, { dataDir })).ready()).rejects.toMatchObject({ code: 'ERR_REMOVED' });
});

describe('a peer that joins under a new name at the address of a stopped voter', () => {
  async function withoutC(more: Partial<PeerOptions>): Promise<Record<'a' | 'b' | 'd', Peer>> {
    const open = opener();
    const a = await open('a', alone);
    const [b, c] = await Promise.all([open('b', { join }), open('c', { join })]);
    await Promise.all([b.ready(), c.ready()]);
    await c.close();
    const d = await open('d', { join }, { advertise: 'memory://c', ...more });
    await d.ready();
    return { a, b, d };
  }

  test('has replaced that voter once it is ready, so the quorum survives the stop of another member', async () => {
    const { a, b, d } = await withoutC({});
    expect(d.status().members.map(({ name }) => name)).not.toContain('c');
    await b.close();
    await a.put('k', 'v');
  });

  test('is ready with learner: true; once promoted, ready() fails until the stopped voter is removed', async () => {
    const { a, d } = await withoutC({ learner: true });
    await a.members.promote('d');
    await expect(d.ready({ timeoutMs: 2000 })).rejects.toThrow(/members\.remove\('c'\)/);
    await a.members.remove('c');
    await d.ready();
  });
});

describe('the error or status explains the cause', () => {
  test('when cluster.join has only the address of the peer itself', async () => {
    const a = await opener()('a', { join });
    await untilProblem(a, /only this peer's own address/);
    await expect(a.ready({ timeoutMs: 50 })).rejects.toThrow(/^no leader within \d+ ms\. .*cluster\.peers/);
  });

  test('when the last voter tries to leave, or to transfer leadership to a learner', async () => {
    const open = opener();
    const a = await open('a', alone);
    await (await open('l', { join }, { learner: true })).ready();
    await expect(a.leave()).rejects.toMatchObject({
      code: 'ERR_CONFLICT',
      outcome: 'not-applied',
      message: "'a' cannot leave: it is the last voter",
    });
    await expect(a.transferLeadership({ to: 'l' })).rejects.toThrow(/'l' is a learner.*promote/);
    expect(roster(a)).toBe('a l?');
  });
});
