import { AsyncLocalStorage } from 'node:async_hooks';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { ClientPort } from '../src/clients/client-port.js';
import type { SocketPort } from '../src/clients/socket-port.js';
import { Connection } from '../src/connection/connection.js';
import { LocalDialler, LocalServer } from '../src/local/index.js';
import { ownDials } from '../src/local/local-server.js';

vi.resetModules();
const otherCopy = await import('../src/local/index.js');

type Port = ClientPort & Pick<SocketPort, 'room' | 'bytesRead' | 'backlogBytes'>;

const next = (port: Port, event: 'message' | 'close' = 'message') => new Promise((resolve) => port.on(event, resolve));

describe.each([
  ['the same', { Server: LocalServer, frames: 0 }],
  ['another', { Server: otherCopy.LocalServer, frames: 2 }],
])('a connection within one process to a host that uses %s copy of the library', (_, { Server, frames }) => {
  async function connected() {
    const dataDir = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'local-')));
    let host!: Port;
    const server = new Server('a', (port) => (host = port as Port));
    const dialler = new LocalDialler({ dataDir, keepAliveMs: 60_000 });
    onTestFinished(() => {
      dialler.close();
      server.close();
      fs.rmSync(dataDir, { recursive: true });
    });
    await server.start(dataDir, 'x');
    const { port: client } = await dialler.dial(new AbortController().signal);
    expect(ownDials.size).toBe(0);
    return { client: client as Port, host, server };
  }

  it(`writes ${frames} frames for 40 messages, and delivers them in order before the close`, async () => {
    const { client, host } = await connected();
    const send = vi.spyOn(Connection.prototype, 'send');
    onTestFinished(() => send.mockRestore());
    const [sent, received] = [Array.from({ length: 40 }, (_, at) => at), [] as unknown[]];
    host.on('message', (message) => received.push(message));
    for (const message of sent) client.postMessage(message);
    client.close();
    client.postMessage('late');
    expect(send).toHaveBeenCalledTimes(frames);
    await next(host, 'close');
    expect(received).toEqual(sent);
  });

  it.each([1, 100_000])(
    'shares no memory between sender and receiver, for a %i-byte value in either direction',
    async (size) => {
      const { client, host } = await connected();
      const make = () => ({ list: [{ bytes: Buffer.alloc(size, 1) }], none: undefined, nothing: null });
      for (const [from, to] of [[client, host] as const, [host, client] as const]) {
        const [message, { bytesRead }] = [make(), to];
        from.postMessage(message);
        message.list.pop()!.bytes.fill(2);
        expect(JSON.stringify(await next(to))).toBe(JSON.stringify(make()));
        expect(to.bytesRead).toBeGreaterThan(bytesRead + size);
      }
    },
  );

  it('applies backpressure until a large response is delivered', async () => {
    const { host } = await connected();
    host.postMessage({ bytes: new Uint8Array(3 << 20) });
    expect(host.room()).toBeInstanceOf(Promise);
    await host.room();
    expect([host.room(), host.backlogBytes]).toEqual([undefined, 0]);
  });

  it('spreads a burst over event-loop iterations', async () => {
    const { client, host } = await connected();
    let handled = 0;
    host.on('message', () => handled++);
    for (let id = 0; id < 5_000; id++) client.postMessage({ id });
    for (let before = 0; handled < 5_000; before = handled) {
      await setImmediate();
      expect(handled - before).toBeLessThanOrEqual(512);
    }
  });

  it("delivers outside the sender's async context", async () => {
    const { client, host } = await connected();
    const storage = new AsyncLocalStorage<string>();
    onTestFinished(() => storage.disable());
    const seen = new Promise((resolve) => host.on('message', () => resolve(storage.getStore())));
    storage.run('request', () => {
      client.postMessage(1);
      client.close();
    });
    expect(await seen).toBeUndefined();
  });

  it('closes when its host closes', async () => {
    const { client, server } = await connected();
    server.close();
    await next(client, 'close');
    expect(client.whyClosed).toBeDefined();
  });
});
