import { describe, expect, test } from 'vitest';
import { missingTraffic } from '../../src/chaos/checks/messages.js';
import { judge } from '../../src/chaos/judge.js';
import { remoteFrom } from '../../src/chaos/processes.js';
import type { Record } from '../../src/chaos/record.js';

const second = 1e9;
const member = 1;
const subscribed = (process: number, ns = 0): Record => ({ t: 'subscribed', ns, process });
const gap = (ns: number, resumed: boolean): Record => ({ t: 'gap', ns, resumed });
/** Message `n` is published at `10 * n` ns. */
const sent = (n: number, outcome: 'accepted' | 'refused' | 'unknown' = 'accepted'): Record[] => [
  { t: 'publish', ns: 10 * n, n },
  { t: 'published', ns: 10 * n + 1, n, outcome },
];
const got = (n: number, ns = 10 * n + 2, publisher = member): Record => ({ t: 'message', ns, publisher, n });
const three = [subscribed(member), ...sent(1), ...sent(2), ...sent(3)];
/** Shows that the subscriber was still active, long after the messages. */
const muchLater = gap(60 * second, false);

function judged(publisher: Record[], subscriber: Record[], stops: { from: number; to: number }[] = []) {
  return judge(new Map(Object.entries({ a: [publisher], b: [subscriber] })), new Map([['b', stops]]));
}

describe('the messages of a run', () => {
  test.each<[string, Record[]]>([
    ['all arrive', [got(1), got(2), got(3)]],
    ['one is missing within a gap', [got(1), gap(25, false), gap(26, true), got(3)]],
    ['one is missing while a gap is open', [got(1), gap(15, false), got(3)]],
    ['the last is missing, and a gap follows', [got(1), got(2), gap(5 * second, false), muchLater]],
    ['the subscriber ends before it can notice a loss', [got(1), got(2, second)]],
  ])('pass if %s', (_, records) => {
    expect(judged(three, [subscribed(2), ...records]).faults).toEqual([]);
  });

  test.each<[string, string, Record[]]>([
    ['a duplicate', '2 of 1 arrived twice', [got(1), got(2), got(2), got(3)]],
    ['a duplicate after a gap', '1 of 1 arrived twice', [got(1), gap(15, true), got(1, 16), got(2), got(3)]],
    ['a swap', '2 of 1 arrived after message 3', [got(1), got(3), got(2, 33)]],
    ['an invented message', '4 of 1 arrived, but was never published', [got(1), got(2), got(3), got(4)]],
    ['a hole', '2 of 1 is missing without a gap', [got(1), got(3)]],
    ['a hole after a gap', '2 of 1 is missing without a gap', [got(1), gap(13, false), gap(14, true), got(3)]],
    ['a hole before a gap', '2 of 1 is missing without a gap', [got(1), got(3), gap(40, false)]],
    ['a lost first message', '1 of 1 is missing without a gap', [got(2), got(3)]],
    ['a lost tail', '3 of 1 is missing without a gap', [got(1), got(2), muchLater]],
  ])('fail for %s', (_, fault, records) => {
    expect(judged(three, [subscribed(2), ...records]).faults).toEqual([`b: message ${fault}`]);
  });

  test('need not arrive if they precede the subscription, or were not accepted', () => {
    const publisher = [subscribed(member), ...sent(1), ...sent(2, 'unknown'), ...sent(3, 'refused'), ...sent(4)];
    expect(judged(publisher, [subscribed(2, 15), got(4)]).faults).toEqual([]);
    expect(judged(publisher, [subscribed(2, 15), got(2), got(3), got(4)]).faults).toEqual([
      'b: message 3 of 1 arrived, but was refused',
    ]);
  });

  test('may be reported late by a subscriber that was stopped', () => {
    const stops = [{ from: second, to: 50 * second }];
    expect(judged(three, [subscribed(2), got(1), got(2), muchLater], stops).faults).toEqual([]);
  });

  test('may swap only across the connections of a remote client', () => {
    const faultsOf = (publisher: number, between: Record[]): readonly string[] =>
      judged(
        [subscribed(publisher), ...sent(1), got(1, 12, publisher), ...between, ...sent(2)],
        [subscribed(2), got(2, 22, publisher), got(1, 23, publisher)],
      ).faults;
    const reconnect = [gap(13, false), gap(14, true)];
    expect(faultsOf(remoteFrom, reconnect)).toEqual([]);
    expect(faultsOf(remoteFrom, [])).toEqual([`b: message 1 of ${remoteFrom} arrived after message 2`]);
    expect(faultsOf(member, reconnect)).toEqual(['b: message 1 of 1 arrived after message 2']);
  });

  test('are counted, and a run without them fails', () => {
    const { messages } = judged(three, [subscribed(remoteFrom), got(1), gap(25, true), got(3)]);
    expect(messages).toMatchObject({ accepted: 3, delivered: 2, ordered: 1, toRemote: 2, gaps: 1, missed: 1 });
    expect(missingTraffic(messages, false)).toEqual([]);
    expect(missingTraffic(messages, true)).toEqual(['no message was delivered from a remote client']);
    expect(missingTraffic(judged([], []).messages, true)).toHaveLength(3);
  });
});
