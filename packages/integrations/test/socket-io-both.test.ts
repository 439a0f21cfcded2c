import { describe, test } from 'vitest';
import { createAdapter, createChannelAdapter } from 'coterie/socket.io';
import { scenarios } from './socket-io-scenarios.js';
import { loggingStore, startChannelServer, startServer } from './socket-servers.js';

describe.each(['createAdapter', 'createChannelAdapter'])('%s', (name) => {
  for (const [title, run] of Object.entries(scenarios))
    test(title, async () => {
      const { kv, errors } = await loggingStore();
      const view = kv.withEncoding({ value: 'json' });
      if (name === 'createAdapter') return run({ start: () => startServer(view), adapter: () => createAdapter(view) });
      const start = async () => ({ ...(await startChannelServer(view)), errors });
      return run({ start, adapter: () => createChannelAdapter(view), isLossy: true });
    });
});
