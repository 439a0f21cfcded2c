import { once } from 'node:events';
import { PassThrough, type Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { WsTransport, type WsTransportOptions } from '@coterie/transport-ws';
import { describe, expect, test } from 'vitest';
import type { Streams } from '../../src/index.js';
import { closedAfterwards, eventually, secret, StreamNetwork } from './stream-network.js';

const coded = (code: string): Error => Object.assign(new Error(`failed with ${code}`), { code });

describe.each(['tls', 'plain', 'lenient'])('streams, %s', (mode) => {
  const tls = mode === 'plain' ? undefined : 'secret';
  const peer = (id: number) => ({ id, name: `n${id}`, address: `${tls ? 'wss' : 'ws'}://n${id}` });

  async function open(id: number, streams: Streams, limits: WsTransportOptions['limits'] = {}) {
    const security = { tls, secrets: [secret], insecure: mode === 'plain', lenient: mode === 'lenient' } as const;
    const transport = closedAfterwards(new WsTransport({ listen: { streams, tls }, ...security, limits }));
    const seen = { reasons: [] as unknown[], faults: [] as unknown[], bytes: 0 };
    await transport.start({
      self: peer(id),
      clusterId: 'c',
      onMessages: () => undefined,
      onBytes: (_from, { length }) => void (seen.bytes += length),
      onSnapshot: () => Promise.reject(new Error('no snapshots')),
      onUnreachable: (_id, reason) => void seen.reasons.push(reason),
      onLink: (_id, fault) => void seen.faults.push(fault?.detail),
    });
    return { transport, seen };
  }

  async function pair(limits: WsTransportOptions['limits']) {
    const network = new StreamNetwork(1);
    const [a, b] = [await open(1, network.at('n1'), limits), await open(2, network.at('n2'), limits)];
    a.transport.setPeers([peer(2)]);
    b.transport.setPeers([peer(1)]);
    for (const { transport } of [a, b]) await eventually(() => expect(transport.status()[0]?.state).toBe('connected'));
    return { network, a, b };
  }

  test.each<[string, () => unknown, string, RegExp]>([
    ['is refused', () => Promise.reject(coded('ECONNREFUSED')), 'refused', /ECONNREFUSED/],
    ['is refused on its stream', () => new PassThrough().destroy(coded('ECONNREFUSED')), 'refused', /ECONNREFUSED/],
    ['rejects', () => Promise.reject(coded('ENOENT')), 'unreachable', /failed with ENOENT/],
    ['throws', () => new URL('no URL'), 'unreachable', /Invalid URL/],
    ['hangs', () => new Promise(() => undefined), 'unreachable', /no answer within 200 ms/],
    ['returns no stream', () => ({}), 'unreachable', /not a Duplex/],
  ])('reports a dial that %s', async (_name, dial, reason, detail) => {
    const streams = { ...new StreamNetwork(1).at('n1'), dial } as Streams;
    const { transport, seen } = await open(1, streams, { connectTimeoutMs: 200 });
    transport.setPeers([peer(2)]);
    await eventually(() => expect(seen.faults).not.toEqual([]));
    expect(seen.faults[0]).toMatch(detail);
    expect([...new Set(seen.reasons)]).toEqual([reason]);
  });

  test.each(['timeout', 'close'])('aborts a dial at the %s, and destroys the stream that arrives later', async (at) => {
    const late = new PassThrough({ destroy: (_error, done) => done(new Error('cannot close')) });
    const dial: Streams['dial'] = (_url, { signal }) => once(signal, 'abort').then(() => sleep(20, late));
    const connectTimeoutMs = at === 'timeout' ? 50 : 100_000;
    const { transport } = await open(1, { ...new StreamNetwork(1).at('n1'), dial }, { connectTimeoutMs });
    transport.setPeers([peer(2)]);
    await sleep(20);
    if (at === 'close') await transport.close();
    await eventually(() => expect(late.destroyed).toBe(true));
  });

  test('closes silent streams at the hello timeout, and keeps idle authenticated ones', async () => {
    const { network } = await pair({ helloTimeoutMs: 700, pingIntervalMs: 100 });
    const links = [...network.open];
    const silent = [1, 2, 3].map(() => network.connect('x', 'n1').resume());
    await Promise.all(silent.map((stream) => once(stream, 'end').then(() => stream.destroy())));
    expect(links.map(({ destroyed }) => destroyed)).toEqual([false, false, false, false]);
  });

  test.each([
    [{ maxPendingConnections: 3, maxPendingPerAddress: 1 }, [true, true, false, false, false]],
    [{ maxConnections: 3 }, [false, false, false, true, true]],
  ])('applies %o, and frees the slots of closed streams', async (limits, closed) => {
    const network = new StreamNetwork(1);
    const { transport } = await open(1, network.at('n1'), { ...limits, helloTimeoutMs: 100_000 });
    // Each round needs the slots of the one before.
    for (const how of ['end', 'close', 'error', 'end']) {
      const callers = closed.map(() => network.connect('x', 'n1'));
      await sleep(20);
      expect(callers.map(({ other }) => other.destroyed)).toEqual(closed);
      expect(transport.connectionStatistics().refused).toBeGreaterThanOrEqual(2);
      for (const caller of callers) {
        if (how !== 'end') caller.other.destroy(how === 'error' ? new Error('cut') : undefined);
        caller.destroy();
      }
      await eventually(() => expect(network.open.size).toBe(0));
      // A destroyed stream emits its close later.
      await sleep(0);
    }
  });

  test('bounds the send buffer of a stalled stream, and still closes', async () => {
    const { network, a } = await pair({ highWaterBytes: 1 << 16, pingIntervalMs: 100_000, closeGraceMs: 50 });
    for (const end of network.open) end.silent = true;
    for (let sent = 0; sent < 40; sent++) a.transport.sendBytes(2, await sleep(1, new Uint8Array(1 << 15)));
    expect(a.seen.reasons).toContain('overflow');
    for (const end of network.open) expect(end.writableLength).toBeLessThan(1 << 17);
  });

  test('replaces a half-open stream whose writes never complete', async () => {
    const { network, a, b } = await pair({ pingIntervalMs: 100_000 });
    const before = [...network.open];
    for (const end of before) Object.assign(end, { silent: true }).push(null);
    await eventually(() => {
      a.transport.sendBytes(2, Uint8Array.of(1));
      expect(b.seen.bytes).toBeGreaterThan(0);
      expect(before.every(({ destroyed }) => destroyed)).toBe(true);
    });
  });

  test.each<[string, () => unknown]>([
    ['rejects', () => Promise.reject(coded('EADDRINUSE'))],
    ['returns no listener', () => undefined],
  ])('fails with ERR_LISTEN if listen %s, and destroys what it accepted', async (_name, result) => {
    const [early, late] = [new PassThrough(), new PassThrough()];
    let accept!: (stream: Duplex) => void;
    const listen = (given: typeof accept): unknown => ((accept = given)(early), result());
    const streams = { ...new StreamNetwork(1).at('n1'), listen } as Streams;
    await expect(open(1, streams)).rejects.toMatchObject({ code: 'ERR_LISTEN' });
    accept(late);
    expect([early.destroyed, late.destroyed]).toEqual([true, true]);
  });

  test.each([
    ['rejects', () => Promise.reject(new Error('cannot close'))],
    ['hangs', () => new Promise<void>(() => undefined)],
  ])('closes although the close of the listener %s, and accepts nothing more', async (_name, close) => {
    let accept!: (stream: Duplex) => void;
    const listen: Streams['listen'] = (given) => ((accept = given), { close });
    const { transport } = await open(1, { ...new StreamNetwork(1).at('n1'), listen }, { closeGraceMs: 20 });
    await transport.close();
    const late = new PassThrough();
    accept(late);
    expect(late.destroyed).toBe(true);
  });
});
