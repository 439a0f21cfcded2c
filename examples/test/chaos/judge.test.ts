import { describe, expect, test } from 'vitest';
import { judge } from '../../src/chaos/judge.js';
import type { Change, Record } from '../../src/chaos/record.js';

const call = (id: number, ns: number, value: string, key = 'register/0.0'): Record => ({
  ...{ t: 'call', id, client: id, ns, key },
  ...{ op: 'put', input: { value } },
});
const acknowledged = (id: number, ns: number, value: string, modRevision: number): Record => ({
  ...{ t: 'return', id, ns, output: { value, modRevision, ok: true } },
});
const read = (id: number, ns: number, value: string | null, modRevision: number): Record[] => [
  { t: 'call', id, client: id, ns, key: 'register/0.0', op: 'get', input: {} },
  { t: 'return', id, ns: ns + 1, output: { value, modRevision, ok: true } },
];
const seen = (revision: number, ...events: Change[]): Record => ({ t: 'seen', revision, events });
const watched: readonly Record[] = [
  { t: 'watch', from: 1 },
  seen(2, ['register/0.0', 'x']),
  seen(3, ['fenced/lock/0', '1.0']),
  seen(4, ['register/0.0', 'y']),
  seen(5, ['fenced/lock/0', '7.0']),
];

/** Two members, and what each has written down besides. */
interface Logs {
  a: Record[];
  b: Record[];
}

/** A run in which all is well. */
const sound = (): Logs => ({
  a: [
    ...watched,
    ...[call(1, 10, 'x'), acknowledged(1, 20, 'x', 2), ...read(2, 30, 'x', 2)],
    { t: 'grant', ns: 100, name: 'lock', token: 1 },
    { t: 'held', ns: 110, name: 'lock', token: 1 },
    ...[call(5, 120, '1.0', 'fenced/lock/0'), acknowledged(5, 130, '1.0', 3)],
    ...[call(6, 220, '1.1', 'fenced/lock/0'), { t: 'refused', id: 6, ns: 300, code: 'ERR_LOCK_LOST' } as const],
  ],
  b: [
    ...watched,
    ...[call(1, 40, 'y'), acknowledged(1, 50, 'y', 4), ...read(2, 60, 'y', 4)],
    ...[
      call(3, 70, 'z'),
      { t: 'refused', id: 3, ns: 300, code: 'ERR_NO_LEADER' } as const,
      call(4, 80, 'never heard of'),
    ],
    { t: 'grant', ns: 200, name: 'lock', token: 7 },
    { t: 'held', ns: 210, name: 'lock', token: 7 },
  ],
});

const faultsOf = (change: (logs: Logs) => void): readonly string[] => {
  const logs = sound();
  change(logs);
  return judge(new Map([['a', [logs.a]] as const, ['b', [logs.b.slice(0, 4), logs.b.slice(4)]] as const])).faults;
};

describe('the verdict on a chaos run', () => {
  test('finds no fault in a correct run', () => {
    expect(faultsOf(() => undefined)).toEqual([]);
  });

  test.each<[string, (logs: Logs) => void]>([
    [
      'register/0.0: no order explains {"client":9,"call_ns":90,"return_ns":91,"op":"get","key":"register/0.0","input":{},"output":{"value":"x","modRevision":2,"ok":true}}',
      ({ a }) => a.push(...read(9, 90, 'x', 2)),
    ],
    [
      'lost: register/0.0=w, acknowledged at revision 6',
      ({ a }) => a.push(call(9, 5, 'w'), acknowledged(9, 6, 'w', 6)),
    ],
    ['register/0.0=y was read at revision 3, and put at 4', ({ a }) => a.push(...read(9, 90, 'y', 3))],
    [
      'register/0.0=v was read at revision 3, and put at none',
      ({ a }) =>
        a.push(call(8, 90, 'v'), { t: 'unknown', id: 8, ns: 300, code: 'ERR_TIMEOUT' }, ...read(9, 95, 'v', 3)),
    ],
    ['watch of b: 1 changes never came, first 4', ({ b }) => b.splice(3, 1)],
    ['watch of a: revision 2 after 2', ({ a }) => a.splice(1, 0, a[1]!)],
    [
      'watches differ at revision 4',
      ({ b }) => b.splice(3, 1, seen(4, ['register/0.0', 'y'], ['register/0.0', 'twice'])),
    ],
    [
      'lock: 1 reads held === true at 201 ns, when 7 had it',
      ({ a }) => a.push({ t: 'held', ns: 201, name: 'lock', token: 1 }),
    ],
    ['lock: two holders have the token 7', ({ a }) => a.push({ t: 'grant', ns: 205, name: 'lock', token: 7 })],
    [
      'lost: fenced/lock/0=7.1, acknowledged at revision 6',
      ({ b }) => b.push(call(9, 240, '7.1', 'fenced/lock/0'), acknowledged(9, 250, '7.1', 6)),
    ],
    [
      'a: a call of 3000 ms took 8001 ms',
      ({ a }) => a.push(call(9, 0, 'w'), { t: 'refused', id: 9, ns: 8.001e9, code: 'ERR_TIMEOUT' }),
    ],
    ['went too early', ({ a }) => a.push({ t: 'fault', text: 'went too early' })],
  ])('%s', (fault, change) => {
    expect(faultsOf(change)).toEqual([fault]);
  });

  test('excuses a late response from a process that was suspended', () => {
    const log: Record[] = [call(9, 0, 'w'), { t: 'refused', id: 9, ns: 9e9, code: 'ERR_TIMEOUT' }];
    const stops = new Map([['a', [{ from: 1e9, to: 8e9 }]]]);
    expect(judge(new Map([['a', [log]]]), stops).faults).toEqual([]);
    expect(judge(new Map([['b', [log]]]), stops).faults).toEqual(['b: a call of 3000 ms took 9000 ms']);
  });

  test.each<[string, Change]>([
    ['lock: 1 writes at revision 6, after 7', ['fenced/lock/1', '1.2']],
    ['fenced/lock/0=1.1 was refused, and put all the same', ['fenced/lock/0', '1.1']],
    ['register/0.0=z was refused, and put all the same', ['register/0.0', 'z']],
    ['register/0.0=y was put at revisions 4 and 6', ['register/0.0', 'y']],
  ])('%s', (fault, change) => {
    expect(faultsOf(({ a, b }) => [a, b].map((log) => log.push(seen(6, change))))).toContain(fault);
  });
});
