// The same commands must print the same against etcd and against `coterie serve`, apart from ids and addresses.
import { expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { Cluster, hasEtcd, type Product } from './cluster.mjs';
import { run } from '@coterie/test-support/programs';
import { curlTour } from './tours/curl-tour.js';
import { etcdctlTour } from './tours/etcdctl-tour.js';
import { Tour } from './tours/tour.js';

async function start(product: Product, size: number): Promise<Cluster> {
  const cluster = await Cluster.start(product, size);
  onTestFinished(() => cluster.close());
  return cluster;
}

async function compare(steps: (tour: Tour) => Promise<void>, size: number): Promise<void> {
  const take = async (product: Product): Promise<string> => Tour.take(await start(product, size), steps);
  const [ofEtcd, ofCoterie] = await Promise.all([take('etcd'), take('coterie')]);
  expect(ofEtcd).not.toContain('aborted:');
  expect(ofCoterie).toBe(ofEtcd);
}

test.skipIf(lacks({ etcd: hasEtcd() }, 'etcdctl', 'signals'))(
  'etcdctl prints the same output for three-member clusters of etcd and Coterie',
  { timeout: 240_000 },
  async () => {
    await compare(etcdctlTour, 3);
  },
);

test.skipIf(lacks({ etcd: hasEtcd() }, 'curl'))('curl prints the same as for etcd', { timeout: 120_000 }, async () => {
  await compare(curlTour, 1);
});

test.skipIf(lacks('etcdctl', 'curl'))('a lease from etcdctl works in curl, with POST and PUT', async () => {
  const { url } = await start('coterie', 1);
  const etcdctl = async (...args: string[]): Promise<string> =>
    (await run(['etcdctl', `--endpoints=${url}`, ...args])).stdout;
  const [, id = ''] = (await etcdctl('lease', 'grant', '60')).split(' ');
  for (const method of ['POST', 'PUT']) {
    const body = `{"key":"${btoa(method)}","value":"YmFy","lease":${BigInt(`0x${id}`)}}`;
    await run(['curl', '-X', method, `${url}/v3/kv/put`, '-d', body]);
  }
  expect(await etcdctl('get', 'P', '--prefix')).toBe('POST\nbar\nPUT\nbar\n');
  await etcdctl('lease', 'revoke', id);
  expect(await etcdctl('get', 'P', '--prefix')).toBe('');
});
