import { VirtualTime } from '@coterie/raft/testing';
import { describe, expect, it } from 'vitest';
import { joinEnds } from '../src/remote/sim-wire.js';

/** Two processes that are joined, and what the second one has heard. */
function joined() {
  const time = new VirtualTime();
  const cut = { there: false, back: false };
  const owner = () => ({ process: time.process(() => false), dead: false });
  const [client, member] = joinEnds(
    { time, latencyMs: () => 1 },
    { owner: owner(), cut: () => cut.there, keepAliveMs: 1000 },
    { owner: owner(), cut: () => cut.back, keepAliveMs: 5000 },
  );
  const heard: unknown[] = [];
  member.on('message', (message) => heard.push(message));
  const runFor = (ms: number): void => {
    const until = time.now + ms;
    while (time.step(until));
  };
  return { cut, client, member, heard, runFor };
}

describe('a simulated connection', () => {
  it('delivers copies of messages in order, and delays them during a partition', () => {
    const { cut, client, heard, runFor } = joined();
    const message = { n: 1 };
    client.postMessage(message);
    message.n = 2;
    runFor(0.5);
    cut.there = true;
    client.postMessage(message);
    runFor(300);
    expect(heard).toEqual([]);
    cut.there = false;
    runFor(100);
    expect(heard).toEqual([{ n: 1 }, { n: 2 }]);
    expect(client.closed).toBe(false);
  });

  it.each(['there', 'back'] as const)('is closed by its client if no message gets %s', (way) => {
    const { cut, client, member, runFor } = joined();
    runFor(100);
    cut[way] = true;
    runFor(2500);
    expect(client.closed).toBe(true);
    cut[way] = false;
    runFor(5000);
    expect(member.closed).toBe(true);
  });
});
