import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import { openPeer, restoreBackup, type ClientAccount, type Peer } from '@coterie/peer';
import { createConfig } from '@coterie/recipes';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { connect, type Client } from '../src/index.js';

const secretOf = (name: string): string => `the secret of ${name}, long enough`;
const roles: Readonly<Record<string, ClientAccount['roles']>> = {
  reader: { '~config/': 'read' },
  reporter: { '~config/pay%2F': 'read', '~config-instances/': 'write' },
  editor: { '~config/': 'write' },
  locker: { '~recipes/': 'write' },
};
const clients = Object.fromEntries(
  Object.keys(roles).map((name) => [name, { secret: secretOf(name), roles: roles[name] }]),
);
const responseTimeout = { timeout: 15_000 };

let directory: string;
let port: number;
let peer: Peer;

const url = (): string => `ws://127.0.0.1:${port}`;
const identity = (data: string) => ({
  name: 'a',
  dataDir: join(directory, data),
  cluster: { id: 'c', secret: secretOf('cluster'), peers: { a: url() } },
});

async function startPeer(data: string): Promise<void> {
  peer = await openPeer({ ...identity(data), listen: { port }, clients });
  await peer.ready();
}

async function connectAs(name: string): Promise<Client> {
  const client = await connect({ name, urls: [url()], cluster: { id: 'c', secret: secretOf(name) } });
  onTestFinished(() => client.close());
  return client;
}

async function publish(kv: Client | Peer, name: string, n: unknown): Promise<void> {
  await (await createConfig(kv).namespace(name).draft()).set('n', n).publish({ author: 'ann' });
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'coterie-config-'));
  port = await freePort();
  await startPeer('first');
});

afterAll(async () => {
  await peer.close();
  await rm(directory, { recursive: true, force: true });
});

it('a read-only client follows a namespace, is not listed and cannot publish', async () => {
  const [reader, editor] = [await connectAs('reader'), await connectAs('editor')];
  await publish(editor, 'pay/prod', 1);
  const config = await createConfig(reader).namespace('pay/prod').client({ instanceId: 'reader' });
  const reporting = await createConfig(await connectAs('reporter'))
    .namespace('pay/prod')
    .client({ instanceId: 'reporter' });
  expect(config.get('n')).toBe(1);
  await publish(editor, 'pay/prod', 2);
  await vi.waitFor(async () => {
    expect([config.get('n'), config.stale, reporting.get('n')]).toEqual([2, false, 2]);
    const instances = await createConfig(peer).namespace('pay/prod').instances();
    expect(instances).toMatchObject([{ instanceId: 'reporter', version: 2 }]);
  }, responseTimeout);
  expect(await createConfig(reader).namespaces()).toEqual(['pay/prod']);
  expect((await createConfig(reader).namespace('pay/prod').verifyAudit()).ok).toBe(true);
  await expect(publish(reader, 'pay/prod', 3)).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
});

it('a client without read access is refused, even if it has a last-good file', async () => {
  const fallbackFile = join(directory, 'last-good.json');
  await publish(peer, 'shop', 1);
  await (await createConfig(peer).namespace('shop').client({ fallbackFile })).close();
  for (const name of ['locker', 'reporter']) {
    const opening = createConfig(await connectAs(name))
      .namespace('shop')
      .client({ fallbackFile });
    await expect(opening).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
  }
});

it('a peer without a quorum starts from the last-good file', async () => {
  const fallbackFile = join(directory, 'alone.json');
  await publish(peer, 'alone', 1);
  await (await createConfig(peer).namespace('alone').client({ fallbackFile })).close();
  const [own, absent] = [await freePort(), await freePort()];
  const cluster = { id: 'other', peers: { x: `ws://127.0.0.1:${own}`, y: `ws://127.0.0.1:${absent}` } };
  await using alone = await openPeer({ name: 'x', dataDir: ':memory:', listen: { port: own }, cluster });
  const config = await createConfig(alone).namespace('alone').client({ fallbackFile, fallbackAfterMs: 50 });
  expect([config.get('n'), config.stale, config.reason]).toEqual([1, true, 'last-good file']);
});

it('a running client follows a restore from backup, where versions go back and are used again', async () => {
  const backup = join(directory, 'backup');
  await publish(peer, 'restored', 'saved');
  await peer.backup(createWriteStream(backup));
  for (const n of ['lost', 'lost too']) await publish(peer, 'restored', n);
  const namespace = createConfig(await connectAs('reader')).namespace('restored');
  const config = await namespace.client();
  expect(config.release?.version).toBe(3);

  await peer.close();
  await restoreBackup(createReadStream(backup), identity('second'));
  await startPeer('second');
  await vi.waitFor(() => expect([config.get('n'), config.stale]).toEqual(['saved', false]), responseTimeout);
  await publish(peer, 'restored', 'new');
  await vi.waitFor(() => expect([config.get('n'), config.release?.version]).toEqual(['new', 2]), responseTimeout);
}, 40_000);
