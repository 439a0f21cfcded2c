import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  type CommandOutcome,
  type Comparison,
  keyAlone,
  type KeyRequest,
  type Operation,
  replicatedLimits,
  type TxnOperation,
} from '@coterie/kv/commands';
import { recordChecksum } from '@coterie/store';
import { execute } from '../../src/apply/txn/executor.js';
import { rawEntry } from '../../src/apply/txn/record.js';
import { readSetOf } from '../../src/apply/txn/read-set.js';
import { aRequest } from '../../../kv/test/command/request-arbitrary.js';
import { NaiveModel } from '@coterie/kv/testing';
import { PlainState } from './plain-state.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const put = (key: string, text = 'v'): Extract<KeyRequest, { kind: 'put' }> => ({
  kind: 'put',
  key,
  value: bytes(text),
  prev: false,
});
const del = (range: { start: string; end?: string }): Extract<Operation, { kind: 'delete' }> => ({
  kind: 'delete',
  range,
  prev: false,
});
const txn = (compare: Comparison[], success: Operation[], failure: Operation[] = []): TxnOperation => ({
  kind: 'txn',
  compare,
  success,
  failure,
});

function apply(state: PlainState, request: KeyRequest): CommandOutcome {
  const { outcome, change, compact } = execute(request, state);
  if (change !== undefined) state.commit(change);
  if (compact !== undefined) state.compactRevision = compact;
  return outcome;
}

describe('the request executor', () => {
  test('gives the same outcomes, revisions, entries and events as a naive model for random requests', () => {
    fc.assert(
      fc.property(fc.array(aRequest, { maxLength: 40, size: 'max' }), (requests) => {
        const state = new PlainState();
        const model = new NaiveModel();
        for (const request of requests) {
          state.expectReads(readSetOf(request));
          const { outcome, change, compact } = execute(request, state);
          if (change !== undefined) state.commit(change);
          if (compact !== undefined) state.compactRevision = compact;
          expect(outcome).toEqual(model.execute(request));
          expect(state.revision).toBe(model.revision);
          expect(state.compactRevision).toBe(model.compactRevision);
          if (change === undefined) continue;
          expect(change.revision).toBe(model.revision);
          const events = change.events.map(({ key, after, before }) => ({
            key,
            after: after && rawEntry(key, after),
            before: before && rawEntry(key, before),
          }));
          expect({ revision: change.revision, events }).toEqual(model.history.at(-1));
        }
        const live = [...state.records].map(([key, record]) => rawEntry(key, record));
        const byKey = (a: { key: string }, b: { key: string }) => (a.key < b.key ? -1 : 1);
        expect(live.sort(byKey)).toEqual(model.live);
        for (const [key, record] of state.records) expect(record.crc32c).toBe(recordChecksum(key, record));
      }),
      { numRuns: 400 },
    );
  });
});

test('nested compares see the state before the transaction, not its writes', () => {
  const state = new PlainState();
  const absent: Comparison = { target: 'version', range: keyAlone('a'), sign: '==', operand: 0 };
  expect(apply(state, txn([], [put('a'), txn([absent], [put('b')])]))).toMatchObject({
    results: [{ kind: 'put' }, { kind: 'txn', succeeded: true }],
  });
});

describe('limits are decided from state alone', () => {
  function filled(count: number): PlainState {
    const state = new PlainState();
    for (let at = 0; at < count; at++) apply(state, put(`k${String(at).padStart(6, '0')}`));
    return state;
  }

  test('a write or range above the limit on keys is refused with ERR_TOO_LARGE', () => {
    const state = filled(replicatedLimits.changesPerRevision);
    const all = del({ start: '' });
    expect(execute(all, state).outcome).toMatchObject({ deleted: replicatedLimits.changesPerRevision });
    apply(state, put('one more'));
    expect(execute(all, state)).toEqual({
      outcome: { kind: 'refused', code: 'ERR_TOO_LARGE', limit: replicatedLimits.changesPerRevision },
      change: undefined,
    });
    // A compare for an empty range reads only one key, however many there are.
    const none: Comparison = { target: 'version', range: { start: '' }, sign: '==', operand: 0 };
    expect(execute(txn([none], []), state).outcome).toMatchObject({ succeeded: false });
    const every: Comparison = { target: 'version', range: { start: '' }, sign: '>=', operand: 1 };
    expect(execute(txn([every], []), state).outcome).toMatchObject({ code: 'ERR_TOO_LARGE' });
    const read: Operation = {
      kind: 'range',
      range: { start: '' },
      limit: 5,
      reverse: false,
      keysOnly: true,
      countOnly: false,
    };
    expect(execute(txn([], [read]), state).outcome).toMatchObject({ results: [{ more: true }] });
    expect(execute(txn([], [{ ...read, limit: 0 }]), state).outcome).toMatchObject({ code: 'ERR_TOO_LARGE' });
    expect(execute(txn([], [{ ...read, reverse: true }]), state).outcome).toMatchObject({ code: 'ERR_TOO_LARGE' });
  });

  test('a delete whose previous values exceed resultBytes is refused with ERR_TOO_LARGE', () => {
    const state = new PlainState();
    for (let at = 0; at < 17; at++)
      apply(state, { kind: 'put', key: `k${at}`, value: new Uint8Array(1_000_000), prev: false });
    const outcome = apply(state, { kind: 'delete', range: { start: 'k' }, prev: true });
    expect(outcome).toEqual({ kind: 'refused', code: 'ERR_TOO_LARGE', limit: replicatedLimits.resultBytes });
    expect(apply(state, del({ start: 'k' }))).toMatchObject({ deleted: 17 });
  });
});
