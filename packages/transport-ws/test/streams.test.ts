import { readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { Duplex, PassThrough } from 'node:stream';
import { expect, it, vi } from 'vitest';
import { socketOver } from '../src/connection/stream-socket.js';
import type { Streams } from '../src/options.js';
import { open, pause, until } from './ends.js';

const fixture = (name: string): Buffer => readFileSync(new URL(`fixtures/${name}`, import.meta.url));

it.each([
  ['n2', true],
  ['n2-foreign', false],
  ['n3', false],
])(
  'over custom streams, peer n2 is accepted only with its own trusted certificate (certificate %s: %s)',
  async (certificate, accepted) => {
    const listeners = new Map<string, (stream: Duplex) => void>();
    const end = (id: number, file: string) => {
      const streams: Streams = {
        dial: async ({ host }) => {
          const [there, back] = [new PassThrough(), new PassThrough()];
          listeners.get(host)!(Duplex.from({ readable: there, writable: back }));
          return Duplex.from({ readable: back, writable: there });
        },
        listen: (accept) => (listeners.set(`n${id}`, accept), { close: () => listeners.delete(`n${id}`) }),
      };
      const tls = { cert: fixture(`${file}.crt`), key: fixture(`${file}.key`), ca: fixture('ca.crt') };
      return open(id, { listen: { streams, tls: { ...tls, requestCert: true } }, tls, checkNames: true });
    };
    const [a, b] = [await end(1, 'n1'), await end(2, certificate)];
    a.transport.setPeers([{ ...b.peer, address: 'wss://n2' }]);
    b.transport.setPeers([{ ...a.peer, address: 'wss://n1' }]);
    a.beat(b, 1);
    b.beat(a, 2);
    await until('both dials end', () =>
      [a, b].every(({ beats, unreachable }) => beats.length + unreachable.length > 0),
    );
    expect([...b.beats, ...a.beats]).toEqual(accepted ? [1, 2] : []);
  },
);

it('a socket over a custom stream stops reading while its data is not consumed, and loses none', async () => {
  const stream = new PassThrough();
  const socket = socketOver(() => stream);
  for (let at = 0; at < 100; at++) stream.write(Buffer.alloc(10_000));
  stream.end();
  await pause(20);
  expect(socket.bytesRead).toBeLessThan(100_000);
  expect(Buffer.concat(await socket.toArray()).length).toBe(1_000_000);
});

it("a socket over a custom stream turns off Nagle's algorithm if the stream is a TCP socket", () => {
  const stream = new Socket();
  const setNoDelay = vi.spyOn(stream, 'setNoDelay');
  socketOver(() => stream).destroy();
  expect(setNoDelay).toHaveBeenCalledWith(true);
});
