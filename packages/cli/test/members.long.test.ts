import { freePorts } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from 'coterie';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { readerSecret, run, secret, type Ended } from './command.js';

const opsSecret = 'what the operator knows';
const clients = {
  root: { secret: readerSecret, roles: { '': 'admin' } },
  ops: { secret: opsSecret, manage: true },
} as const;
const peers: Peer[] = [];
let ports: readonly number[];
const url = (at: number): string => `ws://127.0.0.1:${ports[at]!}`;

const coterie = (args: string, COTERIE_SECRET = secret): Promise<Ended> =>
  run({ COTERIE_URLS: url(0), COTERIE_CLUSTER: 'shell', COTERIE_SECRET }, args.split(' '));
const rows = async (): Promise<string[][]> =>
  (await coterie('members')).out
    .trimEnd()
    .split('\n')
    .map((line) => line.split('\t'));
const roles = async (): Promise<string[]> => (await rows()).map(([name, role]) => `${name!} ${role!}`);

beforeAll(async () => {
  ports = await freePorts(4);
  const cluster = { id: 'shell', secret, peers: { a: url(0) } };
  peers.push(await openPeer({ name: 'a', dataDir: ':memory:', listen: { port: ports[0]! }, cluster, clients }));
  await peers[0]!.ready();
});
afterAll(() => Promise.all(peers.map((peer) => peer.close())));

test('a member is added, promoted, made the leader, demoted and removed', { timeout: 120_000 }, async () => {
  expect(await coterie(`members add b ${url(2)} --learner`)).toEqual({ code: 0, out: 'b\tadded\n', err: '' });
  expect(await coterie(`members update b ${url(1)} --json`)).toMatchObject({
    out: '{"name":"b","result":"updated"}\n',
  });
  expect(await coterie('members promote b')).toMatchObject({ code: 1, err: expect.stringMatching(/^ERR_CONFLICT: /) });
  const cluster = { id: 'shell', secret, join: [url(0)] };
  const b = await openPeer({ name: 'b', dataDir: ':memory:', listen: { port: ports[1]! }, cluster, clients });
  peers.push(b);
  await b.ready();
  await vi.waitFor(async () => {
    expect(await rows()).toEqual([
      ['a', 'leader', 'healthy', url(0), '0'],
      ['b', 'learner', 'healthy', url(1), '0'],
    ]);
  }, 20_000);

  expect(await coterie('members promote b --name ops', opsSecret)).toMatchObject({ code: 0, out: 'b\tpromoted\n' });
  expect(await coterie('transfer --name ops', opsSecret)).toMatchObject({ code: 0, out: 'b\n' });
  expect(await roles()).toEqual(['a voter', 'b leader']);
  expect(await coterie('transfer a --json')).toMatchObject({ code: 0, out: '{"leader":"a"}\n' });
  expect(await coterie('members demote b')).toMatchObject({ code: 0, out: 'b\tdemoted\n' });
  expect(await roles()).toEqual(['a leader', 'b learner']);
  expect(await coterie('members remove b')).toMatchObject({ code: 0, out: 'b\tremoved\n' });
  expect(await coterie('members remove b')).toMatchObject({ code: 0, out: 'b\tabsent\n' });
  expect((await b.closed).reason).toBe('removed');
  expect((await coterie('members list')).out).toBe((await coterie('members')).out);
});

test.each([
  ['members remove a', 1, /^ERR_CONFLICT: /],
  ['members promote nobody', 2, /nobody/],
  ['members add c not-a-url', 2, /not-a-url/],
  ['members add c', 2, /is missing an argument; usage: coterie members add NAME URL/],
  ['members delete a', 2, /has no subcommand 'delete': use list, add, remove/],
  ['members --learner', 2, /--learner is not an option of members list/],
  ['transfer nobody', 2, /nobody/],
])('%s is refused', async (args, code, message) => {
  expect(await coterie(args)).toMatchObject({ code, out: '', err: expect.stringMatching(message) });
});

test('the role admin may list members, but not change them', async () => {
  expect(await coterie('members --name root', readerSecret)).toMatchObject({ code: 0 });
  for (const args of ['members remove a', 'transfer'])
    expect(await coterie(`${args} --name root`, readerSecret)).toMatchObject({
      code: 3,
      err: expect.stringContaining('needs manage: true'),
    });
});
