import { describe, expect, test } from 'vitest';
import { replicatedLimits } from '@coterie/kv/commands';
import { InflightWindow, type InflightCommand } from '../src/inflight-window.js';

const command = (length: number, skipped = false): InflightCommand => ({
  bytes: new Uint8Array(length),
  call: undefined,
  skipped,
});

describe('the window of in-flight commands', () => {
  test('tracks sequence numbers and bytes while its ring buffer wraps around', () => {
    const window = new InflightWindow();
    for (let round = 0; round < 3; round++) {
      for (let at = 0; at < replicatedLimits.openOperations; at++) window.push(command(2));
      expect([window.count, window.bytes]).toEqual([
        replicatedLimits.openOperations,
        2 * replicatedLimits.openOperations,
      ]);
      expect(() => window.push(command(1))).toThrow(/room/);
      while (window.count > 0) window.shift();
    }
    expect([window.lowest, window.bytes]).toEqual([3 * replicatedLimits.openOperations + 1, 0]);
    expect(() => window.at(1)).toThrow(/open/);
  });

  test('counts settled commands as sent, even if they were never marked as sent', () => {
    const window = new InflightWindow();
    for (let at = 0; at < 3; at++) window.push(command(1));
    window.shift();
    window.shift();
    expect(window.unsent).toBe(3);
  });

  test('drops skipped commands from its tail, and can replace a command only until it is sent', () => {
    const window = new InflightWindow();
    for (const skipped of [true, false, true, true]) window.push(command(3, skipped));
    window.sentBelow(2);
    window.dropSkippedTail();
    expect([window.next, window.bytes]).toEqual([3, 6]);
    window.replace(2, new Uint8Array(1));
    expect(window.bytes).toBe(4);
    window.sentBelow(3);
    window.dropSkippedTail();
    expect(window.count).toBe(2);
    expect(() => window.replace(2, new Uint8Array(1))).toThrow(/never changed/);
    expect(window.restart()).toHaveLength(2);
    expect([window.lowest, window.unsent, window.next, window.bytes]).toEqual([1, 1, 1, 0]);
  });

  test('does not widen for a command that is sent just before a slow one settles', () => {
    const firstWindowBytes = 128 * 1024;
    const window = new InflightWindow();
    window.push(command(firstWindowBytes - 1));
    for (let nowMs = 0; nowMs <= 2_000; nowMs += 25) window.pace(nowMs);
    window.push(command(1));
    window.shift();
    window.shift();
    window.push(command(firstWindowBytes));
    expect(window.holdsBack({ kind: 'put', key: 'k', value: new Uint8Array(1), prev: false })).toBe(true);
  });
});
