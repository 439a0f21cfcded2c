import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { PeerOptions } from '../../src/index.js';
import { afterEach, expect, test } from 'vitest';
import { PeerCluster } from './processes/peer-cluster.js';
import { endProcesses } from './processes/peer-process.js';
import { until } from '@coterie/test-support/until';

afterEach(async () => expect(await endProcesses()).toEqual([]));

const fixtures = fileURLToPath(new URL('../../../transport-ws/test/fixtures/', import.meta.url));
const names = ['n1', 'n2', 'n3'];
const [first, second] = ['the first secret of them', 'and the one behind it'];
const writesBetween = 50;

/** Writes one after the other through whichever peer is not about to be restarted; each has to be acknowledged. */
class Writer {
  readonly faults: string[] = [];
  written = 0;
  leaving = '';
  #stopping = false;
  readonly #writing: Promise<unknown>;

  constructor(cluster: PeerCluster) {
    this.#writing = Promise.all(names.map((name) => this.#run(cluster, name)));
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#writing;
  }

  async #run(cluster: PeerCluster, name: string): Promise<void> {
    while (!this.#stopping) {
      await sleep(3);
      if (this.leaving === name) continue;
      await cluster
        .at(name)
        .call('put', `${name}/${this.written % 100}`, String(this.written))
        .then(
          () => this.written++,
          (error: unknown) => this.faults.push(String(error)),
        );
    }
  }
}

test('a running cluster enables security, and rotates its secret and its CA, without a failed write', async () => {
  await using cluster = await (await PeerCluster.of(names)).startReady();
  const writer = new Writer(cluster);
  const secure = (name: string) => cluster.options(name).cluster.peers![name]!.replace('ws:', 'wss:');
  const peers = Object.fromEntries(names.map((name) => [name, secure(name)]));
  const caFile = path.join(cluster.folder, 'both.crt');
  fs.writeFileSync(
    caFile,
    ['ca', 'other-ca'].map((name) => fs.readFileSync(`${fixtures}${name}.crt`, 'utf8')).join(''),
  );

  /** As docs/operations/security.md says: one member after the other, each when the one before serves again. */
  const roll = async (certificate: string, more: Partial<PeerOptions['cluster']>, ca = 'ca'): Promise<void> => {
    for (const name of names) {
      const { listen, cluster: own } = cluster.options(name);
      const [certFile, keyFile] = ['crt', 'key'].map((ending) => `${fixtures}${name}${certificate}.${ending}`);
      const tls = { certFile, keyFile, caFile: ca === 'both' ? caFile : `${fixtures}${ca}.crt` };
      writer.leaving = name;
      await sleep(50);
      expect(await (await cluster.close(name)).exit).toEqual({ code: 0, signal: null });
      const options = { listen: { ...listen, tls }, cluster: { ...own, peers, ...more } } as Partial<PeerOptions>;
      await cluster.start(name, { options });
      await cluster.ready([name]);
      writer.leaving = '';
      const enough = writer.written + writesBetween;
      await until('acknowledged writes', async () => (writer.written >= enough ? true : undefined));
    }
    expect(writer.faults).toEqual([]);
  };

  await roll('', { secret: first, lenient: true });
  await roll('', { secret: first });
  // Rotates the secret and the CA. Two of each are valid during the rotation.
  await roll('', { secret: [second, first] }, 'both');
  await roll('-foreign', { secret: second }, 'both');
  await roll('-foreign', { secret: second }, 'other-ca');

  await writer.stop();
  const hashes = [...(await cluster.equalIndex()).values()];
  expect(hashes).toEqual(hashes.map(() => hashes[0]));
  // A peer without these credentials is refused.
  writer.leaving = 'n3';
  await cluster.close('n3');
  await cluster.start('n3');
  await expect(cluster.at('n3').call('put', 'k', 'v', { timeoutMs: 2000 })).rejects.toMatchObject({
    code: 'ERR_NO_LEADER',
  });
}, 240_000);
