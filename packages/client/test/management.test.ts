import { freePorts } from '@coterie/examples/free-ports';
import { CoterieError } from '@coterie/errors';
import { openPeer, type Peer } from '@coterie/peer';
import type { MemberEngine } from '@coterie/session';
import { fileURLToPath } from 'node:url';
import { afterEach, describe, expect, it } from 'vitest';
import { ClusterHistory } from '../src/cluster-history.js';
import { connect } from '../src/index.js';
import { RemoteManagement, type Failover } from '../src/remote-management.js';

const peers: Peer[] = [];
afterEach(() => Promise.all(peers.splice(0).map((peer) => peer.close())));

const denied = { code: 'ERR_PERMISSION', outcome: 'not-applied' };

it('only manage: true allows changes, and an account’s secret never admits a member', async () => {
  const [port, other] = (await freePorts(2)) as [number, number];
  const [url, otherUrl] = [`ws://127.0.0.1:${port}`, `ws://127.0.0.1:${other}`];
  const clients = {
    root: { secret: 'the secret of the admin', roles: { '': 'admin' } },
    ops: { secret: 'the secret of the operator', manage: true },
  } as const;
  const cluster = { id: 'managed', secret: 'the secret of the cluster', peers: { a: url } };
  peers.push(await openPeer({ name: 'a', dataDir: ':memory:', listen: { port }, cluster, clients }));
  const as = (name: keyof typeof clients) =>
    connect({ name, urls: [url], cluster: { id: 'managed', secret: clients[name].secret } });
  await using root = await as('root');
  await using ops = await as('ops');

  for (const call of [
    () => root.members.add('b', otherUrl),
    () => root.members.update('a', { url: otherUrl }),
    ...(['promote', 'demote', 'remove'] as const).map((kind) => () => root.members[kind]('a')),
    () => root.transferLeadership(),
  ])
    await expect(call()).rejects.toMatchObject(denied);
  await expect(ops.get('k')).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
  await expect(ops.members.add('ops', otherUrl)).rejects.toMatchObject({ outcome: 'not-applied' });
  await expect(ops.members.add(7 as never, otherUrl)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });

  await ops.members.add('b', otherUrl);
  const joining = { id: 'managed', secret: clients.ops.secret, join: [url] };
  const b = await openPeer({ name: 'b', dataDir: ':memory:', listen: { port: other }, cluster: joining });
  peers.push(b);
  await expect(b.ready({ timeoutMs: 500 })).rejects.toThrow(CoterieError);
  expect(await root.members.list()).toMatchObject([
    { name: 'a', role: 'leader' },
    { name: 'b', role: 'learner', healthy: false },
  ]);
});

it('without a cluster secret, a client cannot add a member that its own certificate is valid for', async () => {
  const file = (name: string) => fileURLToPath(new URL(`../../transport-ws/test/fixtures/${name}`, import.meta.url));
  const tls = (name: string) => ({
    certFile: file(`${name}.crt`),
    keyFile: file(`${name}.key`),
    caFile: file('ca.crt'),
  });
  const [port] = (await freePorts(1)) as [number];
  const url = `wss://127.0.0.1:${port}`;
  const cluster = { id: 'certified' };
  peers.push(
    await openPeer({
      dataDir: ':memory:',
      ...{ name: 'n1', listen: { port, tls: tls('n1') }, cluster: { ...cluster, peers: { n1: url } } },
      clients: { n2: { manage: true } },
    }),
  );
  await using client = await connect({ name: 'n2', urls: [url], cluster, tls: { ...tls('n2'), servername: 'n1' } });
  await expect(client.members.add('n3', 'wss://n2:7001')).rejects.toMatchObject(denied);
  await expect(client.members.add('N2', url)).rejects.toMatchObject(denied);
  await expect(client.members.update('n1', { url: 'wss://n2:7001' })).rejects.toMatchObject(denied);
  expect(await client.members.list()).toHaveLength(1);
});

describe('after the connection was lost during a call', () => {
  const lost = new CoterieError('ERR_CLOSED', { message: 'lost', outcome: 'unknown' });

  /** The first member drops the connection. @param second what the next member answers */
  function management(second: () => Promise<null>, between: (history: ClusterHistory) => void = () => undefined) {
    const history = new ClusterHistory({ now: () => 0 } as never);
    const engine = (answer: () => Promise<null>) =>
      ({ changeMembers: answer, transferLeadership: answer }) as unknown as MemberEngine;
    const failover: Failover = (_, control, ask) =>
      ask(
        engine(() => Promise.reject(lost)),
        control,
      ).catch(() => {
        between(history);
        return ask(engine(second), control);
      });
    return new RemoteManagement(failover, history);
  }
  const done = () => Promise.resolve(null);
  const remove = { kind: 'remove', name: 'a' } as const;

  it('a change is repeated, and a transfer only if it has a target', async () => {
    expect(await management(done).changeMembers(remove, {})).toBeNull();
    expect(await management(done).transferLeadership({ to: 'b' }, {})).toBeNull();
    await expect(management(done).transferLeadership({}, {})).rejects.toMatchObject({ outcome: 'unknown' });
  });

  it('a later refusal does not claim that nothing was applied', async () => {
    const refuse = () => Promise.reject(new CoterieError('ERR_CONFLICT', { message: 'no', outcome: 'not-applied' }));
    await expect(management(refuse).changeMembers(remove, {})).rejects.toMatchObject({ outcome: 'unknown' });
  });

  it('a change is not repeated in a cluster that has replaced the first', async () => {
    const restore = (history: ClusterHistory): void => {
      const report = { name: 'a', state: 'ready', members: [], featureLevel: 5 };
      for (const uid of [1, 2]) history.adopt({ ...report, history: { uid, revision: 1, compactRevision: 0 } });
    };
    await expect(management(done, restore).changeMembers(remove, {})).rejects.toThrow('was abandoned');
  });
});
