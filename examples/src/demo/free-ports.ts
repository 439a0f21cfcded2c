import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import net from 'node:net';

// Below the ephemeral range (Linux from 32768, IANA from 49152), so that no outgoing connection takes a member's port
// while the member is down.
const lowest = 12_000;
const highest = 32_000;
const blockSize = 100;
const attemptsMax = 200;

/** The ports of this process's blocks that it has not given out yet. */
const reserved: number[] = [];

/** Finds unused loopback ports, which no other call gets while this process runs. Benchmarks and tests use it too. */
export async function freePorts(count: number): Promise<number[]> {
  const found: number[] = [];
  while (found.length < count) {
    const port = reserved.pop();
    if (port === undefined) await reserveBlock();
    else if (await isFree(port)) found.push(port);
  }
  return found;
}

/** One port from {@link freePorts}. */
export async function freePort(): Promise<number> {
  return (await freePorts(1))[0]!;
}

/**
 * A port looks free until its server has started, and during each restart. So a process reserves a block of ports by
 * listening on the first, which the operating system releases when the process ends.
 */
async function reserveBlock(): Promise<void> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const first = lowest + blockSize * randomInt((highest - lowest) / blockSize);
    const server = await tryListen(first);
    if (server === undefined) continue;
    server.unref();
    for (let port = first + 1; port < first + blockSize; port++) reserved.push(port);
    return;
  }
  throw new Error(`no free block of ports in ${attemptsMax} attempts`);
}

async function isFree(port: number): Promise<boolean> {
  const server = await tryListen(port);
  if (server === undefined) return false;
  await once(server.close(), 'close');
  return true;
}

async function tryListen(port: number): Promise<net.Server | undefined> {
  const server = net.createServer((socket) => socket.destroy()).listen({ port, host: '127.0.0.1', exclusive: true });
  try {
    await once(server, 'listening');
    return server;
  } catch {
    return undefined;
  }
}
