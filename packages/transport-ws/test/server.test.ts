import { connect } from 'node:net';
import { describe, expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { encodeMessages } from '../src/wire/frame.js';
import { closeCodes, type Hello } from '../src/wire/hello.js';
import { beat, Caller, End, hello, open, openPair, until } from './ends.js';

const friend = { id: 7, name: 'friend' };

async function listening(limits = {}): Promise<End> {
  const end = await open(1, { limits });
  end.transport.setPeers([{ ...friend, address: 'ws://127.0.0.1:9' }]);
  return end;
}

describe('a listener', () => {
  it('rejects start with ERR_LISTEN when the port is taken, and can be closed then', async () => {
    const end = await listening();
    const second = new End(2, { listen: { port: end.port } });
    await expect(second.start()).rejects.toMatchObject({
      code: 'ERR_LISTEN',
      message: expect.stringContaining('EADDRINUSE'),
    });
    await second.transport.close();
  });

  it('reports its address when the system chose the port', async () => {
    const end = await open(1, { listen: { port: 0, path: '/raft' } });
    expect(end.transport.address).toMatch(/^ws:\/\/127\.0\.0\.1:\d+\/raft$/);
    await end.transport.close();
    expect(end.transport.address).toBeUndefined();
  });

  it.each<[string, Partial<Hello>, number]>([
    ['a hello of another protocol version', { version: 99 }, closeCodes.otherVersion],
    ['a hello from another cluster', { clusterId: 'other' }, closeCodes.otherCluster],
    ['a hello addressed to another id', { to: { id: 5, name: 'n1' } }, closeCodes.misdirected],
    ['a hello addressed to another name', { to: { id: 1, name: 'x' } }, closeCodes.misdirected],
    ['a hello from an unlisted id', { from: { id: 8, name: 'friend' } }, closeCodes.stranger],
    ['a hello with a listed id but another name', { from: { id: 7, name: 'other' } }, closeCodes.stranger],
    [
      'a hello with a proof of a secret, if it has no secret itself,',
      { proof: Uint8Array.of(1) },
      closeCodes.notAdmitted,
    ],
  ])('refuses %s with a specific close code, and logs it', async (_, change, code) => {
    const end = await listening();
    const caller = await new Caller(end.transport.address ?? '').open();
    caller.ws.send(hello(friend, end, change));
    expect((await caller.closed).code).toBe(code);
    expect(end.journal.lines.join('\n')).toContain('connection refused');
  });

  it('refuses a peer if the admit callback returns false or throws', async () => {
    const asked: [string, number[]][] = [];
    const end = await open(1, {
      admit: (peer, incarnation) => {
        asked.push([peer.name, [...incarnation]]);
        if (incarnation.length === 2) throw new Error('no idea');
        return incarnation.length === 1;
      },
    });
    end.transport.setPeers([{ ...friend, address: 'ws://127.0.0.1:9' }]);
    const outcome = async (incarnation: number[]): Promise<number> => {
      const caller = await new Caller(end.transport.address ?? '').open();
      caller.ws.send(hello(friend, end, { incarnation: Uint8Array.from(incarnation) }));
      const entered = until('the welcome', () => caller.messages.length > 0).then(() => ({ code: 0 }));
      return (await Promise.race([caller.closed, entered])).code;
    };
    expect([await outcome([]), await outcome([5]), await outcome([5, 6])]).toEqual([4007, 0, 4007]);
    expect(asked).toEqual([
      ['friend', []],
      ['friend', [5]],
      ['friend', [5, 6]],
    ]);
  });

  it.each<[string, Uint8Array | string]>([
    ['an empty hello', new Uint8Array()],
    ['bytes that are not a hello', Uint8Array.of(0x93, 1, 2, 3)],
    ['a text frame', 'hello'],
  ])('closes a connection that starts with %s', async (_, first) => {
    const end = await listening();
    const caller = await new Caller(end.transport.address ?? '').open();
    caller.ws.send(first);
    expect((await caller.closed).code).toBe(closeCodes.malformed);
  });

  it('closes a connection whose hello is oversized', async () => {
    const end = await listening();
    const caller = await new Caller(end.transport.address ?? '').open();
    caller.ws.send(new Uint8Array(1 << 20));
    expect((await caller.closed).code).toBe(1006);
  });

  it('refuses browsers by default, because any web page can open sockets to loopback', async () => {
    const end = await listening();
    const caller = new Caller(end.transport.address ?? '', { origin: 'https://example.com' });
    await caller.closed;
    expect(end.journal.lines.join('\n')).toContain('browsers are not served');
  });

  it('answers plain HTTP with 426, and refuses upgrades on other paths', async () => {
    const end = await listening();
    const http = `http://127.0.0.1:${end.port}/`;
    expect((await fetch(http)).status).toBe(426);
    const elsewhere = new Caller(`ws://127.0.0.1:${end.port}/elsewhere`);
    expect((await elsewhere.closed).code).toBe(1006);
  });

  it('closes a connection after the hello timeout, at any stage of the handshake', async () => {
    const end = await listening({ helloTimeoutMs: 150 });
    const silent = connect(end.port, '127.0.0.1');
    const slow = connect(end.port, '127.0.0.1');
    const ended = [silent, slow].map(
      (s) =>
        new Promise((resolve) =>
          s
            .on('error', () => 0)
            .on('close', resolve)
            .resume(),
        ),
    );
    slow.write('GET / HTTP/1.1\r\nHost: ');
    const mute = await new Caller(end.transport.address ?? '').open();
    await Promise.all([...ended, mute.closed]);
  });

  it('keeps at most maxPendingConnections unauthenticated connections, and accepts peers afterwards', async () => {
    const end = await listening({ maxPendingConnections: 3, helloTimeoutMs: 400 });
    const sockets = Array.from({ length: 10 }, () =>
      connect(end.port, '127.0.0.1')
        .on('error', () => 0)
        .resume(),
    );
    const isOpen = (): number => sockets.filter((s) => !s.closed).length;
    await until('all but three are turned away', () => isOpen() === 3);
    await until('and these in the end', () => isOpen() === 0);
    expect(end.journal.lines.join('\n')).toContain('it made room for others');
    await new Caller(end.transport.address ?? '').enter(friend, end);
  });

  it.skipIf(lacks('loopbackAddresses'))(
    'logs the address of a connection that is refused at maxConnections',
    async () => {
      const end = await listening({ maxPendingConnections: 2, maxPendingPerAddress: 1, maxConnections: 2 });
      const from = (localAddress: string) =>
        connect({ port: end.port, host: '127.0.0.1', localAddress })
          .on('error', () => 0)
          .resume();
      const early = [from('127.0.0.1'), from('127.0.0.2')];
      await until('both wait', () => early.every((socket) => socket.readyState === 'open'));
      const late = from('127.0.0.3');
      await until('it is turned away', () => late.closed);
      const said = end.journal.lines.filter((line) => line.startsWith('warn connection refused'));
      expect(said.join('\n')).toMatch(/127\.0\.0\.3.*there are 2 connections already/);
      for (const socket of early) socket.destroy();
    },
  );

  it('closes the connection of a peer that sends a malformed frame, and keeps serving', async () => {
    const end = await listening();
    for (const frame of [new Uint8Array(), Uint8Array.of(0xff), Uint8Array.of(0x92, 1, 0), Uint8Array.of(0xc1, 0, 0)]) {
      const caller = await new Caller(end.transport.address ?? '').enter(friend, end);
      caller.ws.send(frame);
      expect((await caller.closed).code).toBe(closeCodes.malformed);
    }
    await new Caller(end.transport.address ?? '').enter(friend, end);
  });

  it('closes a connection whose frame exceeds maxFrameBytes', async () => {
    const end = await listening({ maxFrameBytes: 300_000 });
    const caller = await new Caller(end.transport.address ?? '').enter(friend, end);
    caller.ws.send(new Uint8Array(300_001));
    expect((await caller.closed).code).toBe(1009);
  });

  it('delivers no more messages from a removed peer, not even those in flight', async () => {
    const end = await listening();
    const caller = await new Caller(end.transport.address ?? '').enter(friend, end);
    caller.ws.send(encodeMessages([beat(7, 1, 1)]));
    await until('heard', () => end.beats.length === 1);
    end.transport.setPeers([]);
    caller.ws.send(encodeMessages([beat(7, 1, 2)]));
    expect((await caller.closed).code).toBe(closeCodes.removed);
    expect(end.beats).toEqual([1]);
  });
});

it('two peers that dial each other at the same time both stay connected', async () => {
  const [a, b] = await openPair();
  for (let i = 1; i <= 20; i++) {
    a.beat(b, i);
    b.beat(a, i);
    await new Promise(setImmediate);
  }
  await until('all beats arrive', () => a.beats.length === 20 && b.beats.length === 20);
  expect(a.journal.lines.concat(b.journal.lines).filter((line) => /lost|replaced/.test(line))).toEqual([]);
});
