import { expect, test } from 'vitest';
import { CutNetwork } from './cut-network.js';

test('after a partition, status().catchingUp counts down the missing entries until none is left', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const leader = network.peers.find((peer) => peer.status().role === 'leader')!;
  const late = network.peers.find((peer) => peer !== leader)!;
  expect(late.status().catchingUp).toBeUndefined();
  network.cutOff(late);
  const keys = 10_000;
  for (let i = 0; i < keys; i++) await leader.put(`key-${i % 10}`, `${i}`);

  const lacked: number[] = [];
  const status = (async () => {
    for await (const { catchingUp, revision } of late.statusChanges()) {
      if (catchingUp !== undefined) lacked.push(catchingUp.entries);
      if (revision === leader.status().revision) return;
    }
  })();
  network.heal();
  expect((await late.get('key-9'))?.value).toBe(`${keys - 1}`);
  await status;
  expect(lacked.length).toBeGreaterThan(0);
  expect(lacked[0]).toBeGreaterThan(200);
  expect(lacked).toEqual([...lacked].sort((a, b) => b - a));
  expect(late.status().catchingUp).toBeUndefined();
});

test('status().catchingUp is also set when only a few large entries are missing', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const leader = network.peers.find((peer) => peer.status().role === 'leader')!;
  const late = network.peers.find((peer) => peer !== leader)!;
  network.cutOff(late);
  for (let i = 0; i < 50; i++) await leader.put('large', 'x'.repeat(900_000));
  network.heal();
  let said = false;
  for await (const { catchingUp, revision } of late.statusChanges()) {
    said ||= catchingUp !== undefined;
    if (revision === leader.status().revision) break;
  }
  expect(said).toBe(true);
  expect(late.status().catchingUp).toBeUndefined();
});
