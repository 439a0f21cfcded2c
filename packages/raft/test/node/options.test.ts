import { expect, it } from 'vitest';
import { completeNodeOptions, defaultCoreConfig, validateCoreConfig } from '../../src/index.js';
import { defaultNodeOptions } from '../../src/node/options.js';

it('omitted and undefined options get their defaults', () => {
  expect(completeNodeOptions()).toEqual(defaultNodeOptions);
  expect(completeNodeOptions({ reads: undefined })).toEqual(defaultNodeOptions);
});

it('an unknown node option is rejected with an error that names it', () => {
  expect(() => completeNodeOptions({ electionTimoutMs: 300 } as object)).toThrow(
    expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument: 'electionTimoutMs' }),
  );
});

it('an unknown core option is rejected with an error that names it', () => {
  expect(() => validateCoreConfig({ ...defaultCoreConfig, maxUncommitedBytes: 1 } as never)).toThrow(
    expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument: 'maxUncommitedBytes' }),
  );
  expect(validateCoreConfig({ ...defaultCoreConfig, trustConfChanges: true }).trustConfChanges).toBe(true);
});

it.each([
  ['electionTimeoutMs', { electionTimeoutMs: 2 ** 40 }],
  ['electionTimeoutMs', { electionTimeoutMs: Infinity }],
  ['heartbeatMs', { heartbeatMs: 2 ** 31 }],
])('%s above the maximum timer delay is rejected with ERR_INVALID_ARGUMENT: %o', (argument, given) => {
  expect(() => completeNodeOptions(given)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument }));
});
