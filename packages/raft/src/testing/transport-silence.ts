import assert from 'node:assert/strict';
import { needs } from './suite.js';
import { TcpRelay, type Direction } from './tcp-relay.js';
import { beat, heard, pause, until, type TransportEnd, type TransportEnds } from './transport-ends.js';

/** Two ends that reach each other only through relays. */
interface RelayedPair {
  readonly a: TransportEnd;
  readonly b: TransportEnd;
  readonly relays: readonly TcpRelay[];
}

/** A healthy connection must last this many times as long as a silent one may. */
const patience = 1.25;
const largeFrameBytes = 2 ** 20;

export async function redialsSilentConnections(ends: TransportEnds, silenceMs: number): Promise<void> {
  const faults: readonly (readonly Direction[])[] = [['listener', 'dialer'], ['listener'], ['dialer']];
  const outcomes = await Promise.allSettled(
    faults.map((directions) => withRelays(ends, (pair) => recovers(pair, directions, silenceMs))),
  );
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
}

async function recovers(pair: RelayedPair, directions: readonly Direction[], silenceMs: number): Promise<void> {
  const { a, b, relays } = pair;
  for (const relay of relays) relay.silence(directions);
  const delivers = (from: TransportEnd, to: TransportEnd): boolean => {
    from.transport.send(to.self.id, [beat(from, to.self, 1)]);
    return to.beatsFrom(from).includes(1);
  };
  await until(
    `messages arrive again after the connections went silent toward the ${directions.join(' and the ')}`,
    () => [delivers(a, b), delivers(b, a)].every(Boolean),
    silenceMs,
  );
  // With one silent direction, a transport may have lost nothing.
  if (directions.length > 1) assert.ok(reported(pair).length > 0, 'the lost connection is reported');
}

export function keepsIdleConnections(ends: TransportEnds, silenceMs: number): Promise<void> {
  return staysConnected(ends, () => pause(patience * silenceMs));
}

export function keepsSlowConnections(ends: TransportEnds, silenceMs: number): Promise<void> {
  return staysConnected(ends, async ({ a, b, relays }) => {
    const durationMs = patience * silenceMs;
    for (const relay of relays) relay.msPerByte = durationMs / largeFrameBytes;
    a.transport.sendBytes(b.self.id, new Uint8Array(largeFrameBytes));
    await until('a large frame arrives over a slow link', () => b.bytes.length > 0, 2 * durationMs);
  });
}

export function keepsConnectionsWhileBlocked(ends: TransportEnds, silenceMs: number): Promise<void> {
  return staysConnected(ends, async () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, patience * silenceMs);
    // Lets the overdue timers run.
    await pause(50);
  });
}

function staysConnected(ends: TransportEnds, during: (pair: RelayedPair) => Promise<void>): Promise<void> {
  return withRelays(ends, async (pair) => {
    await during(pair);
    await heard(pair.a, pair.b);
    await heard(pair.b, pair.a);
    assert.deepEqual(reported(pair), [], 'a healthy connection is not reported as lost');
  });
}

function reported({ a, b }: RelayedPair): readonly unknown[] {
  return [...a.reasons, ...b.reasons];
}

async function withRelays(ends: TransportEnds, body: (pair: RelayedPair) => Promise<void>): Promise<void> {
  needs(ends.usesTcp, 'the relay of this test needs TCP');
  const a = await ends.open();
  const b = await ends.open();
  const relays: TcpRelay[] = [];
  const connect = async (from: TransportEnd, to: TransportEnd): Promise<void> => {
    const relay = new TcpRelay(Number(new URL(to.self.address).port));
    const address = await relay.listen();
    relays.push(relay);
    from.transport.setPeers([{ ...to.self, address }]);
  };
  try {
    await connect(a, b);
    await connect(b, a);
    await heard(a, b);
    await heard(b, a);
    const isRelayed = relays.some(({ connections }) => connections > 0);
    needs(isRelayed, 'this transport does not connect to the addresses of its peers');
    // An end may have been refused before the other had listed it.
    for (const end of [a, b]) end.reasons.length = 0;
    await body({ a, b, relays });
  } finally {
    await Promise.all(relays.map((relay) => relay.close()));
  }
}
