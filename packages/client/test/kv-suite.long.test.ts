import { freePort } from '@coterie/examples/free-ports';
import { kvSuite, type KvUnderTest } from '../../kv/test/suite/kv-suite.js';
import { openPeer } from '@coterie/peer';
import { afterAll, describe, it } from 'vitest';
import { connect } from '../src/index.js';

const opened: (() => Promise<void>)[] = [];

afterAll(async () => {
  for (const close of opened) await close();
});

describe('a client of one member', () => {
  const make = async (): Promise<KvUnderTest> => {
    const url = `ws://127.0.0.1:${await freePort()}`;
    const port = Number(new URL(url).port);
    const peer = await openPeer({
      name: 'a',
      dataDir: ':memory:',
      listen: { port },
      cluster: { id: 'surface', peers: { a: url } },
    });
    opened.push(() => peer.close());
    const kv = await connect({ urls: [url], cluster: { id: 'surface' } });
    return { kv, close: () => kv.close() };
  };
  kvSuite('remote', make, it);
});
