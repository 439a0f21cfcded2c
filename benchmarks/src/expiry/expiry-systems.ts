import { spawn } from 'node:child_process';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { Writable } from 'node:stream';
import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type Peer } from 'coterie';
import { Redis } from 'ioredis';
import { rssBytesOf, stopServers } from '../systems/server-process.js';

/** One server whose keys expire. */
export interface ExpirySystem {
  put(key: string, value: string, ttlMs: number): Promise<unknown>;
  ttl(key: string): Promise<number>;
  /** The number of keys that are not deleted yet. */
  count(): Promise<number>;
  rssBytes(): number;
  /** The longest time for which the server was blocked since the last call, in ms. */
  takeStallMs(): number;
  /** Runs between the puts and the expiry. @returns a note for the row */
  inspect?(): Promise<string>;
  close(): Promise<void>;
}

/** The Redis program. */
export const redisBinary = process.env.REDIS_BIN ?? 'redis-server';

/** A solo peer in this process, which syncs every commit. */
export async function startPeer(dataDir: string): Promise<ExpirySystem> {
  const open = async (): Promise<Peer> => {
    const opened = await openPeer({ name: 'one', dataDir, cluster: { id: 'expiry', solo: true } });
    await opened.ready({ timeoutMs: 120_000 });
    return opened;
  };
  let peer = await open();
  const delay = monitorEventLoopDelay({ resolution: 1 });
  delay.enable();
  const takeStallMs = (): number => {
    const ms = delay.max / 1e6;
    delay.reset();
    return ms;
  };
  // Each put and each expiry is one revision. Counting a range would compete with the expiry.
  const first = peer.status().revision;
  let puts = 0;
  return {
    put: (key, value, ttlMs) => peer.put(key, value, { ttlMs, timeoutMs: 120_000 }).then(() => puts++),
    ttl: async (key) => (await peer.ttl(key)) ?? 0,
    count: () => Promise.resolve(2 * puts - (peer.status().revision - first)),
    rssBytes: () => process.memoryUsage.rss(),
    takeStallMs,
    async inspect() {
      await peer.backup(new Writable({ write: (_chunk, _encoding, done) => done() }));
      const backupMs = takeStallMs();
      await peer.close();
      const started = performance.now();
      peer = await open();
      return `a backup stalls ${backupMs.toFixed(0)} ms, a restart takes ${(performance.now() - started).toFixed(0)} ms`;
    },
    async close() {
      delay.disable();
      await peer.close();
    },
  };
}

/** One Redis server with `appendfsync always`. Its stall is the slowest answer to `count`. */
export async function startRedis(dir: string): Promise<ExpirySystem> {
  const port = await freePort();
  const durable = ['--save', '', '--appendonly', 'yes', '--appendfsync', 'always'];
  const server = spawn(redisBinary, ['--port', `${port}`, '--bind', '127.0.0.1', '--dir', dir, ...durable], {
    stdio: 'ignore',
  });
  const client = new Redis({ host: '127.0.0.1', port, enableAutoPipelining: true });
  // The client reconnects until the server listens. A command that fails rejects by itself.
  client.on('error', () => undefined);
  let stallMs = 0;
  return {
    put: (key, value, ttlMs) => client.set(key, value, 'PX', ttlMs),
    ttl: (key) => client.pttl(key),
    async count() {
      const sent = performance.now();
      const count = await client.dbsize();
      stallMs = Math.max(stallMs, performance.now() - sent);
      return count;
    },
    rssBytes: () => rssBytesOf(server),
    takeStallMs() {
      const ms = stallMs;
      stallMs = 0;
      return ms;
    },
    async close() {
      client.disconnect();
      await stopServers([server]);
    },
  };
}
