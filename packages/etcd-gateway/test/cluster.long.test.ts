import { describe, expect, it } from 'vitest';
import { GrowingCluster, untilRoster } from '../../peer/test/membership/growing-cluster.js';
import { serveEtcd } from '../src/index.js';
import { EtcdClient, etcdStatus, type Message } from './gateway.js';

const patiently = { timeout: 30_000 };
const membersOf = async (client: EtcdClient): Promise<Message[]> =>
  (await client.call('Cluster/MemberList'))['members'];

async function threeGateways(cluster: GrowingCluster) {
  const peers = await cluster.found(['a', 'b', 'c']);
  const gateways = await Promise.all(peers.map((peer) => serveEtcd(peer, { port: 0, open: true })));
  return { peers, gateways, clients: gateways.map(({ port }) => new EtcdClient(port)) };
}

describe('a cluster with a gateway on every member', () => {
  it("lists every member's client URL, also after that member has stopped or moved", async () => {
    await using cluster = new GrowingCluster();
    const { peers, gateways, clients } = await threeGateways(cluster);
    const urlsAt = async (client: EtcdClient) =>
      (await membersOf(client)).flatMap((member) => member['clientURLs'] ?? []);
    const urls = gateways.map(({ url }) => url);
    for (const client of clients) await expect.poll(() => urlsAt(client), patiently).toEqual(urls);
    await peers[2]!.close();
    expect(await urlsAt(clients[0]!)).toEqual(urls);
    const [restarted] = await cluster.found(['a', 'b', 'c'], ['c']);
    await serveEtcd(restarted!, { port: 0, open: true, advertise: 'http://c.example:2379' });
    await expect.poll(() => urlsAt(clients[0]!), patiently).toEqual([urls[0], urls[1], 'http://c.example:2379']);
  });

  it('lists the client URL of a stopped member after the others have restarted or joined', async () => {
    await using cluster = new GrowingCluster();
    const { peers, gateways, clients } = await threeGateways(cluster);
    const urlsOfC = async (client: EtcdClient) =>
      (await membersOf(client)).find(({ name }) => name === 'c')?.['clientURLs'];
    for (const client of clients) await expect.poll(() => urlsOfC(client), patiently).toEqual([gateways[2]!.url]);
    // A member closes its gateway before it stops.
    await gateways[2]!.close();
    await expect.poll(() => urlsOfC(clients[0]!), patiently).toBeUndefined();
    await Promise.all(peers.map((peer) => peer.close()));
    const [a] = await cluster.found(['a', 'b', 'c'], ['a', 'b']);
    for (const peer of [a!, await cluster.join('d', ['a'])]) {
      const client = new EtcdClient((await serveEtcd(peer, { port: 0, open: true })).port);
      await expect.poll(() => urlsOfC(client), { timeout: 5_000 }).toEqual([gateways[2]!.url]);
    }
  });

  it('is healthy with a new disk only once the member votes in place of its old id', async () => {
    await using cluster = new GrowingCluster();
    const peers = await cluster.found(['a', 'b', 'c']);
    for (const [at, name] of ['a', 'b', 'c'].entries()) {
      await peers[at]!.close();
      cluster.wipe(name);
      const peer = await cluster.open(name, { cluster: { peers: await cluster.list(['a', 'b', 'c']) } });
      const { url } = await serveEtcd(peer, { port: 0, open: true });
      await expect.poll(async () => (await fetch(`${url}/health`)).status, { ...patiently, interval: 1 }).toBe(200);
      expect(peer.status().members.map(({ voter }) => voter)).toEqual([true, true, true]);
    }
  });

  it.each(['/health', 'Check', 'Watch'])('passes %s after a failed leave() only as a voter', async (probe) => {
    await using cluster = new GrowingCluster({ electionTimeoutMs: 2_000, heartbeatMs: 400 });
    const [a, b, c] = await cluster.found(['a', 'b', 'c']);
    await a!.transferLeadership({ to: 'a' });
    // It is demoted, but its removal finds no quorum.
    c!.onClose(() => Promise.all([a!.close(), b!.close()]).then(() => undefined));
    await expect(c!.leave({ timeoutMs: 3_000 })).rejects.toThrow();
    await cluster.found(['a', 'b', 'c'], ['a', 'b']);
    const peer = await cluster.open('c', { cluster: { peers: await cluster.list(['a', 'b', 'c']) } });
    const { url, port } = await serveEtcd(peer, { port: 0, open: true });
    const client = new EtcdClient(port);
    const passes = async (): Promise<boolean> => {
      if (probe === '/health') return (await fetch(`${url}/health`)).ok;
      const method = `grpc.health.v1.Health/${probe}`;
      return (await (probe === 'Check' ? client.call(method) : client.stream(method).ask({})))['status'] === 1;
    };
    await expect.poll(passes, { ...patiently, interval: 20 }).toBe(true);
    expect(peer.status().role).not.toBe('learner');
  });

  it("passes kubeadm's liveness probe at a first start, while the other members are not up yet", async () => {
    await using cluster = new GrowingCluster();
    const first = await cluster.open('a', { cluster: { peers: await cluster.list(['a', 'b', 'c']) } });
    const { url } = await serveEtcd(first, { port: 0, open: true });
    const probe = await fetch(`${url}/health?exclude=NOSPACE&serializable=true`);
    expect([probe.status, await probe.json()]).toMatchObject([200, { health: 'true' }]);
    expect((await fetch(`${url}/health`)).status).toBe(503);
  });

  it('answers probes and serializable reads on a member that was restarted without a quorum', async () => {
    await using cluster = new GrowingCluster({ electionTimeoutMs: 1_000, requestTimeoutMs: 4_000 });
    const peers = await cluster.found(['a', 'b', 'c']);
    await peers[0]!.transferLeadership({ to: 'a' });
    await peers[0]!.put('k', 'committed');
    await Promise.all(peers.slice(1).map((peer) => peer.close()));
    await expect(peers[0]!.put('k', 'lost', { timeoutMs: 100 })).rejects.toThrow();
    await peers[0]!.close();
    const survivor = await cluster.open('a', { cluster: { peers: await cluster.list(['a', 'b', 'c']) } });
    const { port, url } = await serveEtcd(survivor, { port: 0, open: true });
    const client = new EtcdClient(port);
    expect((await fetch(`${url}/health?serializable=true`)).status).toBe(200);
    expect((await fetch(`${url}/health`)).status).toBe(503);
    expect(await client.call('Maintenance/Status')).toMatchObject({ errors: ['etcdserver: no leader'] });
    expect(await membersOf(client)).toHaveLength(3);
    expect(await client.call('KV/Range', { key: 'k', serializable: true })).toMatchObject({
      kvs: [{ value: 'committed' }],
    });
  });

  it('adds a member by its peer URL alone, then promotes and removes it', async () => {
    await using cluster = new GrowingCluster();
    const { peers, clients } = await threeGateways(cluster);
    const client = clients[0]!;
    const peerURLs = [(await cluster.url('d')).replace('ws:', 'http:')];
    const { member } = await client.call('Cluster/MemberAdd', { peerURLs, isLearner: true });
    expect(member).toEqual({ ID: expect.any(Number), name: '', peerURLs, isLearner: true });
    const refused = (method: string, request: Message, code: number, text: string) =>
      expect(client.call(`Cluster/${method}`, request)).rejects.toMatchObject(etcdStatus(code, text));
    await refused('MemberAdd', { peerURLs }, 9, 'Peer URLs already exists');
    await refused('MemberAdd', { peerURLs: ['d:2380'] }, 3, 'given member URLs are invalid');
    await refused(
      'MemberPromote',
      { ID: member.ID },
      9,
      'can only promote a learner member which is in sync with leader',
    );
    await refused('MemberPromote', { ID: 1 }, 9, 'can only promote a learner member');
    await refused('MemberRemove', { ID: 999 }, 5, 'member not found');
    await cluster.join('d', ['a']);
    await untilRoster(peers[0]!, 'a b c d?');
    const { ID } = (await membersOf(client)).find(({ name }) => name === 'd')!;
    // Scripts keep the id that `member add` printed, and may send it to any member.
    await expect.poll(() => clients[1]!.call('Cluster/MemberPromote', { ID: member.ID }), patiently).toBeDefined();
    await untilRoster(peers[0]!, 'a b c d');
    expect((await client.call('Cluster/MemberRemove', { ID }))['members']).toHaveLength(3);
    await untilRoster(peers[0]!, 'a b c');
    await refused('MemberRemove', { ID: member.ID }, 5, 'member not found');
    const moved = (await cluster.url('elsewhere')).replace('ws:', 'http:');
    const added = await client.call('Cluster/MemberAdd', { peerURLs });
    const { members } = await client.call('Cluster/MemberUpdate', { ID: added['member'].ID, peerURLs: [moved] });
    expect(members.at(-1).peerURLs).toEqual([moved]);
    expect((await client.call('Cluster/MemberRemove', { ID: members.at(-1).ID }))['members']).toHaveLength(3);
  });

  it.each([false, true])('grows from one member without a restart, as etcd does (isLearner: %s)', async (isLearner) => {
    await using cluster = new GrowingCluster();
    const [a] = await cluster.found(['a']);
    const client = new EtcdClient((await serveEtcd(a!, { port: 0, open: true })).port);
    const peerURLs = [(await cluster.url('b')).replace('ws:', 'http:')];
    const { member } = await client.call('Cluster/MemberAdd', { peerURLs, isLearner });
    await cluster.join('b', ['a']);
    if (isLearner)
      await expect.poll(() => client.call('Cluster/MemberPromote', { ID: member.ID }), patiently).toBeDefined();
    await untilRoster(a!, 'a b');
  });

  it('moves leadership, and fails calls that require a leader once the quorum is lost', async () => {
    await using cluster = new GrowingCluster({ electionTimeoutMs: 1_000 });
    const { peers, gateways, clients } = await threeGateways(cluster);
    const { leader, raftTerm } = await clients[0]!.call('Maintenance/Status');
    const targetID = (leader % 3) + 1;
    const move = (id: number) => clients[id - 1]!.call('Maintenance/MoveLeader', { targetID });
    await expect(move(targetID)).rejects.toMatchObject(etcdStatus(9, 'not leader'));
    await move(leader);
    const client = clients[targetID - 1]!;
    expect((await client.call('KV/Put', { key: 'a' }))['header'].raft_term).toBeGreaterThan(raftTerm);

    client.metadata.set('hasleader', 'true');
    const stream = client.stream();
    await stream.ask({ create_request: { key: 'a' } });
    await client.call('KV/Put', { key: 'q/holder' });
    const waiter = client.call('v3lockpb.Lock/Lock', { name: btoa('q') }).catch((error: unknown) => error);
    await expect
      .poll(() => client.call('KV/Range', { key: 'q/', range_end: 'q0' }), { timeout: 20_000 })
      .toMatchObject({ count: 2 });
    await Promise.all(peers.filter((_, at) => at !== targetID - 1).map((peer) => peer.close()));
    await expect(stream.next()).rejects.toMatchObject(etcdStatus(14, 'no leader'));
    expect(await waiter).toMatchObject(etcdStatus(14, 'no leader'));
    await expect(client.call('KV/Put', { key: 'a' })).rejects.toMatchObject(etcdStatus(14, 'no leader'));
    client.metadata.remove('hasleader');
    expect(await client.call('KV/Range', { key: 'a', serializable: true })).toMatchObject({ count: 1 });
    expect((await fetch(`${gateways[targetID - 1]!.url}/health`)).status).toBe(503);
  });
});
