import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from 'coterie';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { readerSecret, run, secret, start } from './command.js';
import { servedMembers } from './served-members.js';

const { directory } = servedMembers();
let peer: Peer;
let port: number;
let env: Record<string, string>;

beforeAll(async () => {
  port = await freePort();
  const url = `ws://127.0.0.1:${port}`;
  const clients = {
    some: { secret: readerSecret, roles: { 'open/': 'admin' } },
    all: { secret: readerSecret, roles: { '': 'read' } },
  } as const;
  peer = await openPeer({
    name: 'a',
    dataDir: ':memory:',
    listen: { port },
    cluster: { id: 'shop', secret, peers: { a: url } },
    clients,
  });
  for (let i = 0; i < 8; i++) await peer.withEncoding({ value: 'bytes' }).put(`k${i}`, randomBytes(500_000));
  env = { COTERIE_URLS: url, COTERIE_CLUSTER: 'shop', COTERIE_SECRET: secret };
});
afterAll(() => peer.close());

async function backedUp(): Promise<string> {
  const file = path.join(directory(), 'shop.backup');
  expect(await run(env, ['backup', file])).toMatchObject({ code: 0, out: expect.stringContaining('8 keys'), err: '' });
  return file;
}

test('an account needs read access to all keys', async () => {
  const file = path.join(directory(), 'b');
  const as = (name: string) => run({ ...env, COTERIE_SECRET: readerSecret }, ['backup', file, '--name', name]);
  expect(await as('some')).toMatchObject({ code: 3, err: expect.stringContaining('ERR_PERMISSION') });
  expect(fs.readdirSync(path.dirname(file))).toEqual([]);
  expect((await as('all')).code).toBe(0);
  if (!lacks('permissions')) expect(fs.statSync(file).mode & 0o777).toBe(0o600);
});

test('the member itself refuses a backup to an account without that access', async () => {
  const { connect: connectClient, streamBackup } = await import('@coterie/client');
  const cluster = { id: 'shop', secret: readerSecret };
  await using client = await connectClient({ urls: [env['COTERIE_URLS']!], name: 'some', cluster });
  const chunks = streamBackup(client, { consistency: 'linearizable', signal: new AbortController().signal });
  await expect(chunks[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
});

test.for([
  ['SIGINT', 130],
  ['SIGKILL', null],
  ['a lost connection', 4],
] as const)('%s leaves the older backup, and nothing that looks complete', async ([fault, code], { skip }) => {
  skip(fault === 'SIGINT' && lacks('signals'));
  const file = await backedUp();
  const older = fs.readFileSync(file);
  const sockets: Socket[] = [];
  const halfway = new AbortController();
  // Forwards half of the backup, and then stalls.
  const proxy = createServer((client) => {
    const member = connect(port, '127.0.0.1');
    for (const socket of [client, member]) sockets.push(socket.on('error', () => undefined));
    client.pipe(member);
    member.on('data', (data) => (member.bytesRead < older.length / 2 ? client.write(data) : halfway.abort()));
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const cut = (): void => sockets.forEach((socket) => socket.destroy());
  onTestFinished(() => void proxy.close());
  onTestFinished(cut);
  const urls = `ws://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const backup = start(env, ['backup', file, '--urls', urls]);
  await once(halfway.signal, 'abort');
  if (fault === 'a lost connection') cut();
  else backup.child.kill(fault);
  expect((await backup.ended).code).toBe(code);
  expect(fs.readFileSync(file).equals(older)).toBe(true);
  const left = fs.readdirSync(path.dirname(file)).filter((name) => name !== 'shop.backup');
  expect(left).toEqual(fault === 'SIGKILL' ? [expect.stringMatching(/\.partial$/)] : []);
  for (const name of left) expect((await run({}, ['verify', path.join(path.dirname(file), name)])).code).toBe(1);
});

test.skipIf(lacks('shell'))('a failed write leaves the older backup', async () => {
  const file = await backedUp();
  const { code, err } = await start(env, ['backup', file], ['sh', '-c', 'ulimit -f 1000 && exec "$@"', 'sh']).ended;
  expect([code, err]).toEqual([4, expect.stringContaining('cannot be written')]);
  expect(fs.readdirSync(path.dirname(file))).toEqual(['shop.backup']);
  expect((await run({}, ['verify', file])).code).toBe(0);
});

test('a backup passes through pipes, and keeps its cluster id', async () => {
  const bytes = Buffer.from((await run(env, ['backup', '-'])).out, 'latin1');
  expect(JSON.parse((await run({}, ['verify', '-', '--json'], bytes)).out)).toMatchObject({ keys: 8, revision: 9 });
  const restore = ['restore', '-', '--name', 'a', '--data-dir', directory()];
  expect((await run({}, restore, bytes)).out).toContain('serve --name a --cluster shop');
  expect(await run({}, restore, bytes)).toMatchObject({ code: 2, err: expect.stringMatching(/--data-dir .* data/) });
});

test.each([0, 2_000_000])('a pipe that ends after %i bytes fails a backup and a restore', async (bytes) => {
  const { child, ended } = start(env, ['backup', '-']);
  let left = bytes;
  child.stdout.on('data', ({ length }: string) => (left -= length) < 0 && child.stdout.destroy());
  const { code, out } = await ended;
  expect(code).not.toBe(0);
  const restored = await run({}, ['restore', '-', '--data-dir', directory()], Buffer.from(out, 'latin1'));
  expect(restored).toMatchObject({ code: 1, err: expect.stringContaining('truncated') });
});

test.skipIf(lacks('linux'))('a backup to /dev/fd/1 is not mixed with other output', async () => {
  const { out } = await start(env, ['backup', '/dev/fd/1'], ['sh', '-c', '"$@" | cat', 'sh']).ended;
  expect((await run({}, ['verify', '-'], Buffer.from(out, 'latin1'))).code).toBe(0);
});

test.skipIf(lacks('symlinks'))('a link to a missing file is not replaced', async () => {
  const link = path.join(directory(), 'latest');
  fs.symlinkSync('unmounted/shop.backup', link);
  expect(await run(env, ['backup', link])).toMatchObject({ code: 2, err: expect.stringContaining('link') });
  expect(fs.readlinkSync(link)).toBe(path.join('unmounted', 'shop.backup'));
});

test.each(['flag', 'variable'])("restore reads serve's configuration file from its %s", async (source) => {
  const [config, dataDir] = [path.join(directory(), 'serve.json'), directory()];
  const peers = { b: 'ws://127.0.0.1:7001', c: 'ws://127.0.0.1:7002' };
  fs.writeFileSync(config, JSON.stringify({ name: 'b', dataDir, cluster: { id: 'new', peers } }));
  const args = ['restore', await backedUp(), ...(source === 'flag' ? ['--config', config] : [])];
  const variables = source === 'flag' ? {} : { COTERIE_CONFIG: config };
  const { out } = await start(variables, args, [], directory()).ended;
  expect(out).toMatch(/serve --config \S+ --name b --cluster new /);
  expect(out).toMatch(/--join '?ws:\/\/127.0.0.1:7001,ws:\/\/127.0.0.1:7002/);
  expect(fs.existsSync(path.join(dataDir, 'IDENTITY'))).toBe(true);
});

test.each<[string, string[], Record<string, string>, RegExp]>([
  ['no addresses', [], {}, /--data-dir=\S+\n {2}Add your usual .*--tls secret.*COTERIE_SECRET/s],
  ['wss: addresses', ['--peers', 'a=wss://127.0.0.1:7001'], {}, /7001"? --tls secret --secret-file SECRET_FILE\n/],
  ['a secret', ['--peers', 'a=wss://127.0.0.1:7001'], { COTERIE_SECRET: 'x'.repeat(32) }, /7001"? --tls secret\n/],
  ['ws: addresses', ['--peers', 'a=ws://127.0.0.1:7001'], {}, /7001"?\n/],
])('with %s, restore says how to start the member securely', async (_, args, variables, expected) => {
  const { out } = await run(variables, [
    'restore',
    await backedUp(),
    '--name',
    'a',
    '--data-dir',
    directory(),
    ...args,
  ]);
  expect(out).toMatch(/usual addresses, TLS and secret.*application/s);
  expect(out).toMatch(expected);
});

test('without a member list, restore says how to add members', async () => {
  const { out } = await run({}, ['restore', await backedUp(), '--data-dir', directory()]);
  expect(out).toContain('--join URL,URL,URL');
});

test('a damaged or foreign file is refused, and restores nothing', async () => {
  const bytes = fs.readFileSync(await backedUp());
  const cases = [
    [bytes.subarray(0, -1), 1, 'truncated'],
    [bytes.with(2_000_000, bytes[2_000_000]! ^ 1), 1, 'checksum'],
    ['not a backup, but a text', 1, 'signature'],
    [gzipSync(bytes.subarray(0, 1_000)), 2, 'gunzip'],
  ] as const;
  for (const [input, code, cause] of cases) {
    const dataDir = directory();
    const ended = await Promise.all([
      run({}, ['verify', '-'], input),
      run({}, ['restore', '-', '--data-dir', dataDir], input),
    ]);
    expect(ended).toMatchObject(Array(2).fill({ code, out: '', err: expect.stringContaining(cause) }));
    expect(fs.existsSync(path.join(dataDir, 'IDENTITY'))).toBe(false);
  }
});

test.skipIf(lacks('linux'))('a terminal shows a progress bar', async () => {
  const terminal = ['sh', '-c', 'script -qec "$*" /dev/null', 'sh'];
  const { out } = await start(env, ['backup', path.join(directory(), 'b')], terminal).ended;
  expect(out).toMatch(/\rBacking up \[[#-]+\] +\d+% .*\rBacked up 8 keys/s);
});
