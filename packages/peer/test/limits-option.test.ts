import fs from 'node:fs';
import { defaultKvLimits, type KvLimits } from '@coterie/kv';
import type { OpenStoreOptions } from '@coterie/mvcc';
import { assertType, describe, expect, test } from 'vitest';
// eslint-disable-next-line coterie/package-borders -- the accepted names are private
import { resolveStoreLimits } from '../../mvcc/src/local/local-limits.js';
// eslint-disable-next-line coterie/package-borders -- the accepted names are private
import { defaultLocalLogLimits } from '../../mvcc/src/local/local-log.js';
import { resolvePeerLimits } from '../src/options/peer-limits.js';
import type { PeerOptions } from '../src/options/peer-options.js';

function matchesIn(file: string, pattern: RegExp): string[] {
  return fs.readFileSync(new URL(file, import.meta.url), 'utf8').match(pattern) ?? [];
}

const documentedField = /(?<=\*\/\s+readonly )\w+(?=\?: Limit;)/g;
const storeFields = matchesIn('../../mvcc/src/local/store-limits-option.ts', documentedField);
const peerFields = [...storeFields, ...matchesIn('../src/options/peer-limits-option.ts', documentedField)];

/** The lists of accepted names are private, so every word of their files is tried. */
const candidates = new Set([
  ...peerFields,
  ...Object.keys(defaultKvLimits),
  ...Object.keys(defaultLocalLogLimits),
  ...matchesIn('../../mvcc/src/local/local-limits.ts', /\w+/g),
  ...matchesIn('../src/options/peer-limits.ts', /\w+/g),
]);

function acceptedBy(resolve: (limits: Record<string, undefined>) => unknown): string[] {
  return [...candidates].sort().filter((name) => {
    try {
      resolve({ [name]: undefined });
      return true;
    } catch {
      return false;
    }
  });
}

describe('the type of the limits option', () => {
  test('documents exactly the names that a store accepts', () => {
    expect(storeFields.toSorted()).toEqual(acceptedBy(resolveStoreLimits));
  });

  test('documents exactly the names that a peer accepts', () => {
    expect(peerFields.toSorted()).toEqual(acceptedBy((limits) => resolvePeerLimits(limits, {})));
  });

  // The type check of the tests evaluates these assertions.
  test('is assignable to and from records of numbers, and rejects other values', () => {
    const record: Record<string, number> = {};
    const store: OpenStoreOptions['limits'] = record;
    const peer: PeerOptions['limits'] = store;
    assertType<OpenStoreOptions['limits']>(peer);
    assertType<PeerOptions['limits']>({ watches: undefined, lagBytes: undefined });
    assertType<Record<string, number | undefined>>(peer);
    assertType<Partial<KvLimits>>(peer);
    // @ts-expect-error a limit is a number
    assertType<OpenStoreOptions['limits']>({ watches: '1' });
    // @ts-expect-error a limit is a number
    assertType<PeerOptions['limits']>({ lagBytes: '1' });
  });

  test('can be extended by an interface, and indexed after a spread', () => {
    interface Own extends NonNullable<PeerOptions['limits']> {
      readonly watches: number;
    }
    const copyOf = (limits: NonNullable<PeerOptions['limits']>) => ({ ...limits });
    const copy = copyOf({ watches: 1 } satisfies Own);
    expect(Object.keys(copy).map((name) => copy[name])).toEqual([1]);
  });
});
