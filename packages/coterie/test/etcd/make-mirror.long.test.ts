// The migration that docs/guides/coming-from-etcd.md describes, in both directions.
import { Etcd3 } from 'etcd3';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { Cluster, hasEtcd, type Product } from './cluster.mjs';
import { Program, until } from '@coterie/test-support/programs';

/** More than the 1,000 keys that make-mirror reads per page. */
const initialKeys = 1200;

async function start(product: Product): Promise<{ url: string; client: Etcd3 }> {
  const cluster = await Cluster.start(product);
  const client = new Etcd3({ hosts: cluster.url });
  onTestFinished(async () => {
    client.close();
    await cluster.close();
  });
  return { url: cluster.url, client };
}

async function contents(client: Etcd3): Promise<string[]> {
  const { kvs } = await client.getAll().exec();
  return kvs.map(({ key, value }) => `${key.toString('hex')}=${value.toString('hex')}`);
}

type Side = Awaited<ReturnType<typeof start>>;

const page = fs.readFileSync(new URL('../../../../docs/guides/coming-from-etcd.md', import.meta.url), 'utf8');

/** The page's shell block that contains these words, with the endpoints of this test. */
function commands(words: string, from: Side, to: Side): string {
  const blocks = [...page.matchAll(/```sh\n(.*?)```/gs)].map(([, block]) => block!.trim());
  const block = blocks.find((each) => each.includes(words))!;
  return block.replace(/http:\/\/127\.0\.0\.1:(1?)2379/g, (_, one) => (one === '' ? from.url : to.url));
}

async function shell(script: string): Promise<string> {
  return (await promisify(execFile)('sh', ['-ec', script], { timeout: 200_000 })).stdout;
}

function startMirror(from: Side, to: Side): Program {
  const mirror = new Program(commands('make-mirror', from, to).split(' '));
  onTestFinished(() => mirror.stop());
  return mirror;
}

async function comparesEqual(from: Side, to: Side): Promise<boolean> {
  const [first, second] = (await shell(commands('cksum', from, to))).split('\n');
  return first === second;
}

/** Mirrors while the source changes, then stops writing and waits for a marker, as a cutover does. */
async function migrate(from: Side, to: Side): Promise<void> {
  const mirror = startMirror(from, to);
  await write(from, to, mirror);
  await shell(commands('put migration', from, to));
  await mirror.stop('SIGTERM');
  expect(await contents(to.client)).toEqual(await contents(from.client));
  expect(await comparesEqual(from, to)).toBe(true);
}

async function write(from: Side, to: Side, mirror: Program): Promise<void> {
  const round = new URL(from.url).port;
  const { client } = from;
  await client.put('app/marker').value(`${round} started`);
  // Writes continue through the initial copy, and for a while after it.
  for (let n = 0, after = 0; after < 30; n++) {
    expect(mirror.child.exitCode, mirror.stderr).toBeNull();
    await client.put(`app/${n % initialKeys}`).value(`${round} ${n}`);
    await client
      .if('app/marker', 'Version', '>', 0)
      .then(client.put(`app/${round}/${n}`).value(n), client.delete().key(`app/${round}/${n - 2}`))
      .commit();
    if ((await to.client.get('app/marker')) === `${round} started`) after++;
  }
}

test.skipIf(lacks({ etcd: hasEtcd() }, 'etcdctl'))(
  'etcdctl make-mirror moves a live key space from etcd to Coterie, and back',
  { timeout: 300_000 },
  async () => {
    const [etcd, coterie] = await Promise.all([start('etcd'), start('coterie')]);
    await Promise.all(Array.from({ length: initialKeys }, (_, n) => etcd.client.put(`app/${n}`).value(n).exec()));
    await etcd.client.put(Buffer.from([0xff, 0, 0xfe])).value(Buffer.from([0, 0x80]));
    await etcd.client.put('app/empty').value('');
    await etcd.client.put('app/large').value(Buffer.alloc(1_000_000, 'large'));

    await migrate(etcd, coterie);
    expect((await contents(coterie.client)).length).toBeGreaterThan(initialKeys);

    // make-mirror does not delete keys that only the destination has.
    await etcd.client.delete().all();
    expect(await comparesEqual(coterie, etcd)).toBe(false);
    await migrate(coterie, etcd);
  },
);

test.skipIf(lacks({ etcd: hasEtcd() }, 'etcdctl'))(
  'neither an earlier marker nor an immediate one ends the wait early, and a revision may have 128 changes',
  { timeout: 300_000 },
  async () => {
    const [etcd, coterie] = await Promise.all([start('etcd'), start('coterie')]);
    const fill = ({ client }: Side, prefix: string, length: number): Promise<unknown> =>
      Promise.all(Array.from({ length }, (_, n) => client.put(`${prefix}${n}`).value(n).exec()));
    for (const [from, to] of [
      [etcd, coterie],
      [coterie, etcd],
    ] as const) {
      await to.client.delete().all();
      // The first copy runs in key order, so these follow the marker.
      await Promise.all([fill(from, 'users/', 128), fill(from, 'visits/', 129)]);
      const mirror = startMirror(from, to);
      await shell(commands('put migration', from, to));
      expect(await contents(to.client)).toEqual(await contents(from.client));
      await from.client.delete().prefix('users/');
      await until('the deletion', async () => (await to.client.get('users/0')) === null, 60_000);
      await from.client.delete().prefix('visits/');
      await until('the end of the mirror', () => mirror.stderr.includes('too many operations'), 60_000);
    }
  },
);
