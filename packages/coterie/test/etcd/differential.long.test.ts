// Random programs of KV, transaction, lease, watch, compaction, lock and election requests must get the same responses
// from etcd and from the gateway. The etcd3 client brings its own .proto files, so the gateway's are checked too.
//
//   COTERIE_ETCD_PROGRAMS=5000   how many programs (default 200)
//   COTERIE_ETCD_SEED=17         the first program's seed; with one program, both transcripts are printed
import { noop } from 'cockatiel';
import { Etcd3 } from 'etcd3';
import { expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { Cluster, hasEtcd, type Product } from './cluster.mjs';
import { runProgram, type Clients } from './differential/program.js';
import { QueueClient } from './differential/queue-client.js';
import { firstDifference } from './differential/transcript.js';

const programs = Number(process.env.COTERIE_ETCD_PROGRAMS ?? 200);
const firstSeed = Number(process.env.COTERIE_ETCD_SEED ?? process.env.SIM_SEED ?? 1);
/** Pairs of servers. etcd replays history to new watches only every 100 ms, which one pair would spend waiting. */
const lanes = Math.min(Math.ceil(programs / 100), 4);
const differencesMax = 20;

async function clientOf(product: Product): Promise<Clients> {
  const cluster = await Cluster.start(product);
  // Without retries, which would repeat writes and hide errors.
  const client = new Etcd3({ hosts: cluster.url, faultHandling: { host: () => noop, global: noop } });
  const queues = new QueueClient(cluster.url);
  onTestFinished(async () => {
    queues.close();
    client.close();
    await cluster.close();
  });
  return [client, queues];
}

test.skipIf(lacks({ etcd: hasEtcd() }))(
  `${programs} random programs get the same responses from etcd and Coterie`,
  { timeout: 120_000 + programs * 2000 },
  async () => {
    const differences: string[] = [];
    let started = 0;
    const lane = async (): Promise<void> => {
      const [etcd, coterie] = await Promise.all([clientOf('etcd'), clientOf('coterie')]);
      while (started < programs && differences.length < differencesMax) {
        const seed = firstSeed + started++;
        const [ofEtcd, ofCoterie] = await Promise.all([runProgram(etcd, seed), runProgram(coterie, seed)]);
        if (programs === 1) console.log(['etcd:', ...ofEtcd, 'Coterie:', ...ofCoterie].join('\n'));
        const difference = firstDifference(ofEtcd, ofCoterie);
        if (difference !== undefined) differences.push(`seed ${seed}, ${difference}`);
        if ((seed - firstSeed) % 250 === 249)
          console.log([`${seed - firstSeed + 1} programs`, ...differences].join('\n'));
      }
    };
    await Promise.all(Array.from({ length: lanes }, lane));
    expect(differences.join('\n')).toBe('');
    expect(started).toBe(programs);
  },
);
