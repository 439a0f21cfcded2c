// The migration that docs/coming-from-etcd.md describes, in both directions.
import { Etcd3 } from 'etcd3';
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

/** Mirrors while the source changes, then stops writing and waits for a marker, as a cutover does. */
async function migrate(from: Awaited<ReturnType<typeof start>>, to: typeof from, round: string): Promise<void> {
  const mirror = new Program(['etcdctl', `--endpoints=${from.url}`, 'make-mirror', to.url]);
  onTestFinished(() => mirror.stop());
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
  await client.put('app/marker').value(`${round} done`);
  await until('the marker', async () => (await to.client.get('app/marker')) === `${round} done`, 120_000);
  await mirror.stop('SIGTERM');
  expect(await contents(to.client)).toEqual(await contents(client));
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

    await migrate(etcd, coterie, 'there');
    expect((await contents(coterie.client)).length).toBeGreaterThan(initialKeys);

    // make-mirror does not delete keys that only the destination has.
    await etcd.client.delete().all();
    await migrate(coterie, etcd, 'back');
  },
);
