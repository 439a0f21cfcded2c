import { freePorts } from '@coterie/examples/free-ports';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';
import path from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connect, createConfig, openPeer, openSharedPeer, type Kv, type PeerOptions } from '../../src/index.js';

const folder = temporaryDirectory();
const hint = /'a' has had no leader since it started.*`await ready\(\)`/;
const brief = { timeoutMs: 700 };
const patient = { timeout: 30_000 };

const calls: Record<string, (kv: Kv) => Promise<unknown>> = {
  get: (kv) => kv.get('k', brief),
  put: (kv) => kv.put('k', 'v', brief),
  // A key of its own. Behind the put, it would time out waiting for that, and say so.
  update: (kv) => kv.update('other', () => 'v', brief),
  lease: (kv) => kv.lease({ ttlMs: 5_000, ...brief }),
  'a configuration client': (kv) => createConfig(kv).namespace('app').client(brief),
};

async function expectTimeouts(kv: Kv, namesReady: boolean): Promise<void> {
  const failing = Object.entries(calls).map(async ([name, call]) => {
    const error = (await call(kv).catch((thrown: unknown) => thrown)) as Error & { code: string };
    expect.soft(['ERR_NO_LEADER', 'ERR_TIMEOUT'], name).toContain(error.code);
    expect.soft(error.message.split('await ready()'), `${name}: ${error.message}`).toHaveLength(namesReady ? 2 : 1);
    if (namesReady) expect.soft(error.message, name).toMatch(hint);
  });
  await Promise.all(failing);
}

type Member = Pick<PeerOptions, 'name' | 'listen' | 'cluster'> & { dataDir: string; logger: false };

describe.each(['peer', 'threaded peer', 'shared peer', 'client'])('a %s', (kind) => {
  async function open(options: Member) {
    const settings = { ...options, requestTimeoutMs: brief.timeoutMs };
    const member = await (kind === 'shared peer'
      ? openSharedPeer(settings)
      : openPeer({ ...settings, thread: kind === 'threaded peer' }));
    const { id, peers } = options.cluster;
    const kv = kind === 'client' ? await connect({ urls: [peers!['a']!], cluster: { id }, logger: false }) : member;
    const close = (): Promise<void> => kv.close().then(() => member.close());
    onTestFinished(close);
    return { member, kv, close };
  }

  test('names ready() in a timeout before the first leader, and only then', { timeout: 120_000 }, async () => {
    const ports = await freePorts(2);
    const cluster = { id: 'test', peers: { a: `ws://127.0.0.1:${ports[0]!}`, b: `ws://127.0.0.1:${ports[1]!}` } };
    const [a, b] = ['a', 'b'].map((name, at): Member => {
      return {
        name,
        cluster,
        dataDir: path.join(folder, `${ports[at]!}`),
        listen: { port: ports[at]! },
        logger: false,
      };
    });
    const first = await open(a!);
    // It outlasts the calls, so the request timeout does not apply to it.
    const ready = first.member.ready();
    await expectTimeouts(first.kv, true);
    await using other = await openPeer(b!);
    await Promise.all([ready, other.ready()]);
    await other.close();
    await expect.poll(async () => (await first.member.status()).state, patient).toBe('no-quorum');
    await expectTimeouts(first.kv, false);
    await first.close();
    await expectTimeouts((await open(a!)).kv, true);
  });
});
