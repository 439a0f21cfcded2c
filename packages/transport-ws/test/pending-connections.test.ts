import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { PendingConnections } from '../src/server/pending-connections.js';

class Caller extends EventEmitter {
  readonly localAddress = '';
  bytesRead = 0;
  gone = false;
  constructor(
    readonly remoteAddress: string,
    readonly remotePort: number,
  ) {
    super();
  }
  destroy(): void {
    this.gone = true;
  }
}

it('at maxPendingPerAddress, a new connection evicts a silent one, but none that has sent data', () => {
  const pending = new PendingConnections(
    { maxPendingConnections: 10, maxPendingPerAddress: 3, helloTimeoutMs: 60_000 },
    () => undefined,
  );
  const callers = Array.from({ length: 6 }, (_, port) => new Caller('10.0.0.1', port));
  const enter = (at: number): boolean => pending.enter(callers[at] as unknown as Socket);
  expect([enter(0), enter(1), enter(2)]).toEqual([true, true, true]);
  callers[0]!.bytesRead = callers[2]!.bytesRead = 100;
  expect(enter(3)).toBe(true);
  expect(callers.map(({ gone }) => gone)).toEqual([false, true, false, false, false, false]);
  callers[3]!.bytesRead = 100;
  expect(enter(4)).toBe(false);
  pending.leave(callers[0] as unknown as Socket);
  expect(enter(5)).toBe(true);
});

it('a connection that is refused at maxPendingConnections is reported with its address', () => {
  const refused: string[] = [];
  const pending = new PendingConnections(
    { maxPendingConnections: 2, maxPendingPerAddress: 2, helloTimeoutMs: 60_000 },
    (address, why) => void refused.push(`${address} ${why}`),
  );
  const enter = (remoteAddress: string, remotePort: number): boolean => {
    return pending.enter(new Caller(remoteAddress, remotePort) as unknown as Socket);
  };
  expect([enter('10.0.0.1', 1), enter('10.0.0.2', 1), enter('10.0.0.2', 2)]).toEqual([true, true, false]);
  expect(refused).toEqual(['10.0.0.2 too many connections wait here']);
});
