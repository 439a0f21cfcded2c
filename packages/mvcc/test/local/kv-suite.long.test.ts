import { MessageChannel } from 'node:worker_threads';
import { describe, it } from 'vitest';
import { connectEngine, kvSurface, serveEngine, type Surface } from '@coterie/kv';
import type { LocalEngine } from '../../src/local/engine.js';
import { LocalStore } from '../../src/local/local-store.js';
import { openStore, openStoreEngine } from '../../src/local/open-store.js';
import { kvSuite, type KvUnderTest } from '../../../kv/test/suite/kv-suite.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();
const localSurface: Surface<LocalEngine> = {
  ...kvSurface,
  backup: 'stream',
  diagnostics: 'read',
  stopped: 'read',
  close: 'read',
};

describe('a store of one process on disk', () => {
  const make = async (): Promise<KvUnderTest> => {
    const kv = await openStore({ dir: fresh() });
    return { kv, close: () => kv.close() };
  };
  kvSuite('direct', make, it);
});

describe('a store of one process in memory, its engine behind a MessageChannel', () => {
  const make = async (): Promise<KvUnderTest> => {
    const { engine, limits, logger } = await openStoreEngine({ dir: ':memory:', durability: 'os' });
    const { port1, port2 } = new MessageChannel();
    const server = serveEngine<LocalEngine>(engine, port1, { surface: localSurface });
    const connection = connectEngine<LocalEngine>(port2, { surface: localSurface });
    const keepAlive = (): void => undefined;
    const kv = new LocalStore({ engine: connection.engine, limits, logger, closeTimeoutMs: 5000, keepAlive });
    return {
      kv,
      close: async () => {
        await kv.close();
        connection.close();
        server.close();
      },
    };
  };
  kvSuite('port', make, it);
});
