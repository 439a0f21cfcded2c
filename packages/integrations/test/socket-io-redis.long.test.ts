import { spawn, spawnSync } from 'node:child_process';
import os from 'node:os';
import { freePort } from '@coterie/examples/free-ports';
import { lacks } from '@coterie/test-support/requirements';
import { createAdapter } from '@socket.io/redis-adapter';
import { Redis } from 'ioredis';
import { describe, onTestFinished, test, vi } from 'vitest';
import { scenarios, type Servers } from './socket-io-scenarios.js';
import { startServerWith } from './socket-servers.js';

const binary = process.env.REDIS_BIN ?? 'redis-server';

async function openRedis(): Promise<Servers> {
  const port = await freePort();
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--dir', os.tmpdir()];
  const server = spawn(binary, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void server.kill('SIGKILL'));
  let output = '';
  server.stdout.on('data', (chunk) => (output += String(chunk)));
  await vi.waitUntil(() => output.includes('Ready to accept connections'), { timeout: 20_000 });
  const clients: Redis[] = [];
  onTestFinished(async () => {
    await Promise.all(clients.map((client) => client.quit()));
  });
  const connect = () => {
    const pair = [new Redis(port, '127.0.0.1'), new Redis(port, '127.0.0.1')] as const;
    clients.push(...pair);
    return pair;
  };
  return {
    adapter: () => createAdapter(...connect()),
    async start() {
      const [publisher, subscriber] = connect();
      const started = await startServerWith({ adapter: createAdapter(publisher, subscriber) });
      // Its answer follows those to the adapter's subscriptions.
      await subscriber.ping();
      return { ...started, errors: [] };
    },
  };
}

/** The scenarios that the Redis adapter fails, with the cause. They are run, so that this list stays true. */
const failing = new Set([
  // It changes a lone surrogate, in a room's name or in data, and sends the whole buffer of a typed array's view.
  'broadcasts follow rooms, exclusions, namespaces and the local flag, in call order',
  'broadcasts arrive on other servers as on their own, also binary, large and odd data',
  // The second close ends the subscriptions of the successor.
  'broadcasts reach a dynamic namespace whose predecessor is closed twice',
  // It waits for the counts of servers that it has not asked.
  'a local request asks no other server',
  // It does not ask the other servers for `sockets()`.
  "requests survive a client's deeply nested data",
  // It counts the servers before it sends the request.
  'a request is not overtaken by a later call',
  // Only the sender deletes its callbacks.
  'all servers forget an unanswered broadcast at its timeout',
]);

/** Those that it fails by a race, or with an unhandled rejection. */
const skipped = new Set([
  'requests fetch sockets without the properties of their data that have a cycle',
  'requests of disconnect handlers finish during a close, and later ones get the local sockets',
  'requests are right while another server starts',
  'requests are right while another server closes',
  'servers that start together ask the others, in call order',
]);

describe.skipIf(lacks({ 'redis-server': spawnSync(binary, ['--version']).status === 0 }))('the Redis adapter', () => {
  for (const [title, run] of Object.entries(scenarios))
    if (!skipped.has(title)) test(title, { fails: failing.has(title) }, async () => run(await openRedis()));
});
