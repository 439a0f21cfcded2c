import { CoterieError } from '@coterie/errors';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { checkRequest } from '../../src/command/check-request.js';
import { encodeWrite } from '../../src/command/encode.js';
import { keyAlone } from '../../src/command/key-range.js';
import type { Comparison, Operation, TxnOperation, PutOperation, WriteRequest } from '../../src/command/operation.js';
import { defaultLimits, replicatedLimits, resolveLimits } from '../../src/limits.js';
import { aRequest } from './request-arbitrary.js';

const value = Uint8Array.of(1);
const put = (key: string): Operation => ({ kind: 'put', key, value, prev: false });
const del = (start: string, end?: string): Operation => ({
  kind: 'delete',
  range: end === undefined ? keyAlone(start) : { start, end },
  prev: false,
});
const get = (key: string): Operation => ({ kind: 'get', key });
const add = (key: string): Operation => ({ kind: 'add', key, delta: 1 });
const txn = (success: Operation[], failure: Operation[] = [], compare: Comparison[] = []): TxnOperation => ({
  kind: 'txn',
  compare,
  success,
  failure,
});
const absent = (key: string): Comparison => ({ target: 'version', range: keyAlone(key), sign: '==', operand: 0 });

function codeOf(request: WriteRequest, limits = defaultLimits): string {
  try {
    checkRequest(request, limits);
    return 'ok';
  } catch (error) {
    expect(error).toBeInstanceOf(CoterieError);
    expect((error as CoterieError).outcome).toBe('not-applied');
    return (error as CoterieError).code;
  }
}

const many = (count: number): Operation[] => Array.from({ length: count }, (_, at) => put(`k${at}`));

function nested(depth: number): TxnOperation {
  return depth === 1 ? txn([put('a'), get('b')]) : txn([get('c'), nested(depth - 1)]);
}

describe('the duplicate-key rule', () => {
  test.each<[string, TxnOperation, string]>([
    ['two puts of a key', txn([put('a'), put('a')]), 'ERR_DUPLICATE_KEY'],
    ['puts of two different keys', txn([put('a'), put('b')]), 'ok'],
    ['a put of the same key in each branch', txn([put('a')], [put('a')]), 'ok'],
    ['a put and an add of the same key', txn([put('a'), add('a')]), 'ERR_DUPLICATE_KEY'],
    ['a put, then a delete of the same key', txn([put('a'), del('a')]), 'ERR_DUPLICATE_KEY'],
    ['a range delete, then a put in that range', txn([del('a', 'c'), put('b')]), 'ERR_DUPLICATE_KEY'],
    ['a range delete and a put outside that range', txn([del('a', 'b'), put('b')]), 'ok'],
    ['overlapping deletes', txn([del('a', 'c'), del('b', 'd')]), 'ok'],
    ['a put and gets of the same key', txn([put('a'), get('a'), get('a')]), 'ok'],
    ['a put, then a nested put of the same key', txn([put('a'), txn([put('a')])]), 'ERR_DUPLICATE_KEY'],
    ['a nested put, then a put of the same key', txn([txn([put('a')]), put('a')]), 'ERR_DUPLICATE_KEY'],
    ['a put of the same key in each nested branch', txn([txn([put('a')], [put('a')])]), 'ok'],
    ['puts of a key in two nested txns', txn([txn([put('a')]), txn([], [put('a')])]), 'ERR_DUPLICATE_KEY'],
    [
      'a put and a delete of a key in two nested txns',
      txn([txn([put('a')]), txn([del('a', 'b')])]),
      'ERR_DUPLICATE_KEY',
    ],
    ['two puts of a key in the failure branch', txn([], [put('a'), put('a')]), 'ERR_DUPLICATE_KEY'],
  ])('checking a transaction with %s gives $2', (_, request, expected) => expect(codeOf(request)).toBe(expected));

  const binaryOf = (text: string): string => Buffer.from(text).toString('latin1');
  describe.each<[string, string, string]>([
    ['a plain key', 'shop/stock', '"shop/stock"'],
    ['a key in UTF-8', binaryOf('stühle'), '"stühle"'],
    ['a key with control characters', binaryOf('a\n\x1b\x9b\u202e"'), String.raw`"a\n\u001b\u009b\u202e\""`],
    ['a binary key', '\xff\x00a', 'hex:ff0061'],
    ['a long key', binaryOf('😀'.repeat(101)), `"${'😀'.repeat(100)}"…`],
    ['a long binary key', '\xff'.repeat(101), `hex:${'ff'.repeat(50)}…`],
  ])('the error shows %s', (_, key, shown) => {
    test.each<[string, Operation[], string]>([
      ['two adds', [add(key), add(key)], 'one add'],
      ['two puts, one of them nested', [put(key), txn([put(key)])], 'one write'],
      ['a put and a later delete', [put(key), del(key)], 'out of the delete'],
      ['a range delete and a later put', [del('a', '\xff'.repeat(102)), put(key)], 'out of the delete'],
    ])('for %s', (_, operations, advice) => {
      const check = () => checkRequest(txn([put('0'), ...operations]));
      expect(check).toThrow(`the key ${shown} `);
      expect(check).toThrow(advice);
    });
  });

  test('a range delete that leaves out the key, as the error advises, is accepted', () => {
    expect(codeOf(txn([del('a', 'b'), del('b\0', 'c'), put('b')]))).toBe('ok');
  });
});

describe('operations are counted as etcd does', () => {
  test.each<[string, TxnOperation, string]>([
    ['128 operations', txn(many(128)), 'ok'],
    ['129 operations', txn(many(129)), 'ERR_TOO_MANY_OPS'],
    ['129 operations in the failure branch', txn([], many(129)), 'ERR_TOO_MANY_OPS'],
    [
      '129 compares',
      txn(
        [],
        [],
        Array.from({ length: 129 }, () => absent('a')),
      ),
      'ERR_TOO_MANY_OPS',
    ],
    ['3 operations and 125 nested ones', txn([get('x'), get('y'), txn(many(125))]), 'ok'],
    ['3 operations and 126 nested ones', txn([get('x'), get('y'), txn(many(126))]), 'ERR_TOO_MANY_OPS'],
    ['3 operations and nested txns of 126 and 1', txn([get('x'), txn(many(126)), txn([get('z')])]), 'ERR_TOO_MANY_OPS'],
    [
      '128 operations inside a fence (a wrapper txn with a compare)',
      txn([txn(many(128))], [], [absent('fence')]),
      'ok',
    ],
    ['128 operations inside two fences', txn([txn([txn(many(128))], [], [absent('f')])], [], [absent('g')]), 'ok'],
    ['nesting at the depth limit', nested(replicatedLimits.txnDepth), 'ok'],
    ['nesting beyond the depth limit', nested(replicatedLimits.txnDepth + 1), 'ERR_TOO_MANY_OPS'],
    ['a fence around nesting at the depth limit', txn([nested(replicatedLimits.txnDepth)], [], [absent('f')]), 'ok'],
  ])('checking a transaction with %s gives $2', (_, request, expected) => expect(codeOf(request)).toBe(expected));

  test('a transaction wrapped in 40 nested fences is refused with ERR_TOO_MANY_OPS', () => {
    let request = txn([put('a')]);
    for (let at = 0; at < 40; at++) request = txn([request], [], [absent('f')]);
    expect(codeOf(request)).toBe('ERR_TOO_MANY_OPS');
  });
});

describe('sizes and arguments', () => {
  const large = (bytes: number): WriteRequest => ({ kind: 'put', key: 'k', value: new Uint8Array(bytes), prev: false });
  test.each<[string, WriteRequest, string]>([
    ['an empty key', { kind: 'put', key: '', value, prev: false }, 'ERR_INVALID_ARGUMENT'],
    ['an empty value', large(0), 'ok'],
    ['a key of 4,096 bytes', { kind: 'put', key: 'k'.repeat(4096), value, prev: false }, 'ok'],
    ['a key of 4,097 bytes', { kind: 'put', key: 'k'.repeat(4097), value, prev: false }, 'ERR_TOO_LARGE'],
    ['a delete of a 4,096-byte key', { kind: 'delete', range: keyAlone('k'.repeat(4096)), prev: false }, 'ok'],
    ['a value at the size limit', large(replicatedLimits.valueBytes), 'ok'],
    ['a value above the size limit', large(replicatedLimits.valueBytes + 1), 'ERR_TOO_LARGE'],
    [
      'values that together exceed the command size limit',
      txn([put('a'), large(900_000) as Operation, { ...(large(200_000) as PutOperation), key: 'l' }]),
      'ERR_TOO_LARGE',
    ],
    [
      'ifRevision on a range delete',
      { kind: 'delete', range: { start: 'a' }, prev: false, ifRevision: 0 },
      'ERR_INVALID_ARGUMENT',
    ],
    ['a negative ifRevision', { kind: 'put', key: 'k', value, prev: false, ifRevision: -1 }, 'ERR_INVALID_ARGUMENT'],
    ['an add of 0.5', { kind: 'add', key: 'k', delta: 0.5 }, 'ERR_INVALID_ARGUMENT'],
    ['an add whose max is Infinity', { kind: 'add', key: 'k', delta: 1, max: Infinity }, 'ERR_INVALID_ARGUMENT'],
    ['a compaction to revision NaN', { kind: 'compact', revision: NaN }, 'ERR_INVALID_ARGUMENT'],
    ['an unknown kind', { kind: 'nonsense' } as unknown as WriteRequest, 'ERR_INVALID_ARGUMENT'],
    ['an unknown operation', txn([{ kind: 'nonsense' } as unknown as Operation]), 'ERR_INVALID_ARGUMENT'],
  ])('checking a request with %s gives $2', (_, request, expected) => expect(codeOf(request)).toBe(expected));

  test('limits may be lowered, never raised above what apply allows', () => {
    expect(codeOf(large(10), resolveLimits({ valueBytes: 9 }))).toBe('ERR_TOO_LARGE');
    expect(() => resolveLimits({ valueBytes: replicatedLimits.valueBytes + 1 })).toThrow(/valueBytes/);
    expect(() => resolveLimits({ watchBytes: 0 })).toThrow(/watchBytes/);
    expect(resolveLimits({ watchBytes: undefined })).toEqual(defaultLimits);
  });

  test('the size check never underestimates the encoded size of a request', () => {
    fc.assert(
      fc.property(aRequest, (request) => {
        fc.pre(codeOf(request) === 'ok' && request.kind !== 'compact');
        const { length } = encodeWrite(2 ** 40, 2 ** 40, 2 ** 40, request);
        // The check counts at least the encoded size, so a limit of one byte less must refuse the request.
        expect(codeOf(request, resolveLimits({ commandBytes: length - 1 }))).toBe('ERR_TOO_LARGE');
      }),
    );
  });
});
