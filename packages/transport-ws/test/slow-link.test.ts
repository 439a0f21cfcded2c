import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { openWired, quick, until } from './ends.js';

/** The keepalive ticks of all ends. The test triggers them, so the machine's load has no effect. */
const hearts = vi.hoisted((): (() => void)[] => []);
vi.mock('@coterie/system', async (importOriginal) => {
  const system = await importOriginal<typeof import('@coterie/system')>();
  const setInterval = (beat: () => void): NodeJS.Timeout => {
    hearts.push(beat);
    return system.setInterval(() => undefined, 60_000);
  };
  return { ...system, setInterval };
});

it('a connection stays open while large frames on a slow link delay pongs beyond missedPings', async () => {
  const { a, b, wire } = await openWired({ ...quick, highWaterBytes: 64 << 20 });
  await until('connected', () => a.state(b) === 'connected' && b.state(a) === 'connected');
  let goOn: (() => void) | undefined;
  wire.afterChunk = () => new Promise((resolve) => (goOn = resolve));
  // Each frame takes more ticks than `missedPings` allows, and a pong waits behind all of them.
  for (let i = 0; i < 3; i++) a.transport.sendBytes(2, new Uint8Array(2 << 20));
  const beatsOfFrames: number[] = [];
  for (let beats = 1; b.bytes.length < 3; beats++) {
    await until('a chunk is through', () => goOn !== undefined || b.bytes.length === 3);
    const { returned } = wire;
    for (const beat of hearts) beat();
    await until('the receiver asks back', () => wire.returned > returned);
    while (beatsOfFrames.length < b.bytes.length) beatsOfFrames.push(beats);
    const next = goOn;
    goOn = undefined;
    next?.();
  }
  expect(beatsOfFrames[0]).toBeGreaterThan(2 * quick.missedPings);
  expect([a.unreachable, wire.connections]).toEqual([[], 1]);
});

it('the receiver reports partial arrival for a slow frame, but not for pings or frames that arrive whole', async () => {
  const { a, b, wire } = await openWired({ ...quick, missedPings: 100 });
  await until('connected', () => a.state(b) === 'connected' && b.state(a) === 'connected');
  for (let sent = 1; sent <= 3; sent++) {
    for (const beat of hearts) beat();
    await sleep(30);
    a.transport.sendBytes(2, new Uint8Array(1_000));
    await until('delivered', () => b.bytes.length === sent);
  }
  expect(b.arrivals).toBe(0);
  wire.afterChunk = () => sleep(30);
  a.transport.sendBytes(2, new Uint8Array(500_000));
  await until('reported', () => b.arrivals > 0);
});
