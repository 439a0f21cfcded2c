import { keyAlone } from '@coterie/kv/commands';
import { expect, test } from 'vitest';
import { needsOf } from '../src/clients/rights.js';

test('a put that keeps a value needs both roles, also without a compare', () => {
  const put = { kind: 'put', key: 'k', value: new Uint8Array(0), prev: false, keepValue: true } as const;
  const needs = [...needsOf({ kind: 'txn', compare: [], success: [put], failure: [] })];
  expect(needs).toEqual(['write', 'read'].map((role) => ({ role, range: keyAlone('k') })));
});
