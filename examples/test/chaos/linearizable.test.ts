import { describe, expect, test } from 'vitest';
import { checkKey } from '../../src/chaos/checks/linearizable.js';
import type { Operation, Output, Question } from '../../src/chaos/operation.js';

const get = { op: 'get', input: {} } as const;
const remove = { op: 'delete', input: {} } as const;
const put = (value: string) => ({ op: 'put', input: { value } }) as const;
const cas = (expected: string | null, value: string) => ({ op: 'txn-cas', input: { expected, value } }) as const;

/** `[call, return, question, value in the answer, ok]`, a client each. */
type Line = readonly [number, number | null, Question, (string | null)?, boolean?];
const operations = (lines: readonly Line[]): Operation[] =>
  lines.map(([call_ns, return_ns, question, value = null, ok = true], client) => {
    const output: Output | null = return_ns === null ? null : { value, modRevision: 0, ok };
    return { client, call_ns, return_ns, key: 'k', ...question, output };
  });
const kind = (...lines: Line[]) => checkKey(operations(lines)).kind;

describe('the linearizability checker', () => {
  test.each<[string, ...Line[]]>([
    ['a read of a missing key', [0, 1, get]],
    ['sequential operations', [0, 1, put('a')], [2, 3, get, 'a'], [4, 5, remove], [6, 7, get]],
    ['reads before and after a concurrent put takes effect', [0, 9, put('a')], [1, 2, get], [3, 4, get, 'a']],
    ['concurrent puts in either order', [0, 9, put('a')], [0, 9, put('b')], [10, 11, get, 'a']],
    ['an unanswered put that is applied', [0, null, put('a')], [5, 6, get, 'a']],
    ['a late unanswered put', [0, null, put('a')], [1, 2, get], [3, 4, put('b')], [5, 6, get, 'b'], [7, 8, get, 'a']],
    ['an unanswered put that is never applied', [0, null, put('a')], [5, 6, get]],
    ['a delete without an answer', [0, 1, put('a')], [2, null, remove], [3, 4, get, 'a'], [5, 6, get]],
    ['a swap', [0, 1, cas(null, 'a')], [2, 3, cas('a', 'b'), 'b'], [4, 5, cas('a', 'c'), 'b', false]],
    ['a swap without an answer', [0, 1, put('a')], [2, null, cas('a', 'b')], [3, 4, get, 'b']],
  ])('accepts: %s', (_, ...lines) => {
    expect(kind(...lines)).toBe('linearizable');
  });

  test.each<[string, ...Line[]]>([
    ['a stale read', [0, 1, put('a')], [2, 3, put('b')], [4, 5, get, 'a']],
    ['a lost write', [0, 1, put('a')], [2, 3, get]],
    ['a value that nobody wrote', [0, 1, get, 'a']],
    ['a value that was not written yet', [0, 1, get, 'a'], [2, 3, put('a')]],
    ['non-monotonic reads during a put', [0, 9, put('a')], [1, 2, get, 'a'], [3, 4, get]],
    ['two swaps of one value', [0, 1, put('a')], [2, 9, cas('a', 'b')], [2, 9, cas('a', 'c')]],
    ['a swap that fails although its value matches', [0, 1, put('a')], [2, 3, cas('a', 'b'), 'a', false]],
    [
      'a put without an answer that is applied twice',
      [0, null, put('a')],
      [1, 2, get, 'a'],
      [3, 4, remove],
      [5, 6, get, 'a'],
    ],
    ['a swap without an answer, of another value', [0, 1, put('a')], [2, null, cas('x', 'b')], [3, 4, get, 'b']],
  ])('rejects: %s', (_, ...lines) => {
    expect(kind(...lines)).toBe('not-linearizable');
  });

  test('names the operation that cannot be linearized', () => {
    const lines = operations([
      [0, 1, put('a')],
      [2, 3, put('b')],
      [4, 5, get, 'a'],
      [6, 7, get, 'b'],
    ]);
    expect(checkKey(lines)).toEqual({ kind: 'not-linearizable', stuck: lines[2] });
  });

  test('agrees with a brute-force search', () => {
    let seed = 1;
    const below = (n: number): number => (seed = (seed * 48_271) % 2_147_483_647) % n;
    const counts = { linearizable: 0, 'not-linearizable': 0, undecided: 0 };
    for (let round = 0; round < 4_000; round++) {
      const values = [null, 'a', 'b', 'c'];
      const lines = Array.from({ length: 5 }, (_, i): Line => {
        const from = below(12);
        const until = below(5) === 0 ? null : from + 1 + below(8);
        const seen = values[below(4)]!;
        const own = `${'abc'[i % 3]!}${i < 3 ? '' : i}`;
        const expected = values.filter((value) => value !== own)[below(3)]!;
        const kinds = [get, put(own), cas(expected, own), remove];
        const question = kinds[below(4)]!;
        if (question.op === 'get') return [from, until ?? from + 1, question, seen];
        const ok = question.op !== 'txn-cas' || below(2) === 0;
        return [from, until, question, ok && question.op !== 'delete' ? own : seen, ok];
      });
      const all = operations(lines);
      const verdict = checkKey(all).kind;
      expect(JSON.stringify([verdict, lines])).toEqual(
        JSON.stringify([anyOrder(all, null) ? 'linearizable' : 'not-linearizable', lines]),
      );
      counts[verdict]++;
    }
    expect(Math.min(counts.linearizable, counts['not-linearizable'])).toBeGreaterThan(400);
  });

  test('agrees with a brute-force search where reads and swaps compete for deletes', () => {
    let seed = 1;
    const below = (n: number): number => (seed = (seed * 48_271) % 2_147_483_647) % n;
    const counts = { linearizable: 0, 'not-linearizable': 0, undecided: 0 };
    for (let round = 0; round < 6_000; round++) {
      const lines: Line[] = [];
      while (lines.length < 8) {
        const from = below(16);
        const until = from + below(8);
        const own = `v${lines.length}`;
        const question = [get, put(own), cas(null, own), cas(null, own), remove, remove][below(6)]!;
        lines.push([from, question === remove && below(4) === 0 ? null : until, question]);
        if ('value' in question.input && below(4) === 0) lines.push([until + below(4), until + 4, get, own]);
      }
      const all = operations(lines);
      const verdict = checkKey(all).kind;
      expect(verdict, JSON.stringify(lines)).toBe(anyOrder(all, null) ? 'linearizable' : 'not-linearizable');
      counts[verdict]++;
    }
    expect(Math.min(counts.linearizable, counts['not-linearizable'])).toBeGreaterThan(1_000);
  });

  test('decides a long history with many unknown outcomes, and gives up at its limit', () => {
    const lines: Line[] = [];
    for (let i = 0; i < 400; i++) {
      lines.push([i * 10, i * 10 + 25, put(`v${i}`)], [i * 10 + 26, i * 10 + 27, get, `v${i}`]);
      if (i % 10 === 0) lines.push([i * 10, null, put(`lost${i}`)]);
      if (i % 100 === 0) lines.push([i * 10, null, remove]);
    }
    const long = operations(lines.filter(([, , { op }], i) => op !== 'get' || i % 7 === 0));
    expect(checkKey(long, 10).kind).toBe('undecided');
    expect(checkKey(long).kind).not.toBe('undecided');
  });
});

/** Every order that respects the times, one after the other. */
function anyOrder(rest: readonly Operation[], value: string | null): boolean {
  const open = rest.filter(({ return_ns }) => return_ns !== null);
  if (open.length === 0) return true;
  const firstReturn = Math.min(...open.map(({ return_ns }) => return_ns!));
  return rest.some((operation) => {
    if (operation.call_ns > firstReturn) return false;
    const others = rest.filter((each) => each !== operation);
    return after(operation, value).some((next) => anyOrder(others, next));
  });
}

function after({ op, input, output }: Operation, value: string | null): (string | null)[] {
  if (op === 'get') return output!.value === value ? [value] : [];
  if (op === 'put') return [input.value];
  if (op === 'delete') return [null];
  const swaps = value === input.expected;
  if (output === null) return [swaps ? input.value : value];
  if (output.ok) return swaps ? [input.value] : [];
  return !swaps && output.value === value ? [value] : [];
}
