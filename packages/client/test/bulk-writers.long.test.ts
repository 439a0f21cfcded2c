import { once } from 'node:events';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { openPeer } from '@coterie/peer';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../src/index.js';

/** Forwards to a port with 100 ms of latency each way. @returns its URL */
async function slowProxy(port: number): Promise<string> {
  const server = net.createServer((near) => {
    const far = net.connect(port, '127.0.0.1');
    const forward = (from: net.Socket, to: net.Socket): void => {
      from.setNoDelay().on('error', () => undefined);
      from.on('close', () => to.destroy()).on('data', (data) => setTimeout(() => to.write(data), 100));
    };
    forward(near, far);
    forward(far, near);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `ws://127.0.0.1:${(server.address() as net.AddressInfo).port}`;
}

it("keeps a client's lease while the leader's own writers outpace the cluster", async () => {
  const ports = await freePorts(2);
  const peers = { a: await slowProxy(ports[0]!), b: await slowProxy(ports[1]!) };
  // A leader has at most 1,024 uncommitted entries, so further commands stay in its queue.
  const limits = { queueBytes: 16 << 10, entryCommands: 1 };
  const members = await Promise.all(
    ['a', 'b'].map((name, at) =>
      openPeer({ name, dataDir: ':memory:', listen: { port: ports[at]! }, limits, cluster: { id: 'c', peers } }),
    ),
  );
  for (const member of members) onTestFinished(() => member.close());
  await members[0]!.ready();
  const { leader } = members[0]!.status();
  const writer = members.find(({ name }) => name === leader)!;
  await using client = await connect({ urls: Object.values(peers), cluster: { id: 'c' } });
  const lease = await client.lease({ ttlMs: 4_500 });
  const stop = new AbortController();
  const writers = Array.from({ length: 3_000 }, async () => {
    while (!stop.signal.aborted) await writer.put('bulk', 'x');
  });
  await sleep(9_000);
  const { held } = lease;
  stop.abort();
  await Promise.all(writers);
  expect(held).toBe(true);
}, 60_000);
