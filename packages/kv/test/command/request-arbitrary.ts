import fc from 'fast-check';
import { jobKey, jobOrder, type JobState } from '../../src/command/job-key.js';
import { keyAlone, prefixRange } from '../../src/command/key-range.js';
import type {
  AddOperation,
  CompareSign,
  Comparison,
  KeyRequest,
  Operation,
  SettingRequest,
  TxnOperation,
} from '../../src/command/operation.js';
import type { KeyRange } from '../../src/command/binary-key.js';

/** Few keys, so that operations often use the same one. */
export const aKey = fc.constantFrom('a', 'a/1', 'a/2', 'a/2/x', 'b', 'b\0', 'c', 'n', 'm', '\xff');

const aBound = fc.oneof(aKey, fc.constantFrom('', 'a/', 'a0', 'b0', '\xff\xff'));

export const aRange: fc.Arbitrary<KeyRange> = fc.oneof(
  aKey.map(keyAlone),
  fc.record({ start: aBound, end: aBound }),
  fc.record({ start: aBound }),
);

export const aValue = fc.oneof(
  fc.uint8Array({ maxLength: 6 }),
  fc
    .constantFrom('0', '7', '-3', '9007199254740991', '007', '-0', '1x', '')
    .map((text) => new TextEncoder().encode(text)),
);

const aSign = fc.constantFrom<CompareSign>('==', '!=', '<', '<=', '>', '>=');
const aRevision = fc.integer({ min: 0, max: 30 });

const aNumberTarget = fc.constantFrom<'version' | 'modRevision' | 'createRevision' | 'lease'>(
  'version',
  'modRevision',
  'createRevision',
  'lease',
);

export const aComparison: fc.Arbitrary<Comparison> = fc.oneof(
  fc.record({ target: fc.constant('value' as const), range: aRange, sign: aSign, operand: aValue }),
  fc.record({ target: aNumberTarget, range: aRange, sign: aSign, operand: fc.integer({ min: 0, max: 9 }) }),
);

const anInteger = fc.oneof(fc.integer({ min: -9, max: 9 }), fc.maxSafeInteger());

const anAddition: fc.Arbitrary<AddOperation> = fc
  .record({ key: aKey, delta: anInteger, min: fc.option(anInteger), max: fc.option(anInteger) })
  .map(({ key, delta, min, max }) => ({
    kind: 'add',
    key,
    delta,
    ...(min === null ? undefined : { min }),
    ...(max === null ? undefined : { max }),
  }));

const { txn, operation } = fc.letrec<{ txn: TxnOperation; operation: Operation }>((tie) => ({
  operation: fc.oneof(
    { maxDepth: 3, depthIdentifier: 'txn' },
    fc.record({ kind: fc.constant('put' as const), key: aKey, value: aValue, prev: fc.boolean() }),
    fc.record({ kind: fc.constant('delete' as const), range: aRange, prev: fc.boolean() }),
    fc.record({ kind: fc.constant('get' as const), key: aKey }),
    fc.record({
      kind: fc.constant('range' as const),
      range: aRange,
      limit: fc.integer({ min: 0, max: 4 }),
      reverse: fc.boolean(),
      keysOnly: fc.boolean(),
      countOnly: fc.boolean(),
    }),
    anAddition,
    tie('txn'),
  ),
  txn: fc.record({
    kind: fc.constant('txn' as const),
    compare: fc.array(aComparison, { maxLength: 2 }),
    success: fc.array(tie('operation'), { maxLength: 3, depthIdentifier: 'txn' }),
    failure: fc.array(tie('operation'), { maxLength: 2, depthIdentifier: 'txn' }),
  }),
}));

export const anOperation = operation;
export const aTxn = txn;

/** Requests of all kinds; not all of them pass `checkRequest`. */
export const aRequest: fc.Arbitrary<KeyRequest> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('put' as const), key: aKey, value: aValue, prev: fc.boolean() }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('put' as const),
      key: aKey,
      value: aValue,
      prev: fc.boolean(),
      ifRevision: aRevision,
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('delete' as const), range: aRange, prev: fc.boolean() }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('delete' as const),
      range: aKey.map(keyAlone),
      prev: fc.boolean(),
      ifRevision: aRevision,
    }),
  },
  { weight: 1, arbitrary: anAddition },
  { weight: 4, arbitrary: aTxn },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('compact' as const), revision: aRevision }) },
);

const anId = fc.oneof(fc.integer({ min: 1, max: 4 }), fc.integer({ min: 2 ** 32 + 1, max: 2 ** 32 + 8 }));
const aTtl = fc.integer({ min: 100, max: 400 });
const ofLease = fc.oneof(
  fc.record({ lease: fc.oneof(anId, fc.constant('keep' as const)) }),
  fc.record({ ttlMs: aTtl }),
);
const aLeasedPut = fc
  .tuple(fc.record({ kind: fc.constant('put' as const), key: aKey, value: aValue, prev: fc.boolean() }), ofLease)
  .map(([put, lease]) => ({ ...put, ...lease }));

/** Requests on leases, and puts that are tied to some. */
export const aLeaseRequest: fc.Arbitrary<KeyRequest> = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('grantLease' as const), id: fc.integer({ min: 0, max: 4 }), ttlMs: aTtl }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('revokeLease' as const),
      id: anId,
      generation: fc.oneof(fc.constant(0), fc.integer({ min: 2 ** 32 + 1, max: 2 ** 32 + 8 })),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('revokeLease' as const),
      id: anId,
      generation: fc.constant(0),
      within: fc.array(aRange, { maxLength: 3 }),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('renewLeases' as const),
      leases: fc.array(fc.record({ id: anId, generation: fc.integer({ min: 2 ** 32 + 1, max: 2 ** 32 + 8 }) }), {
        maxLength: 4,
      }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('attachLease' as const), id: anId, renew: fc.boolean() }),
  },
  { weight: 6, arbitrary: aLeasedPut },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('txn' as const),
      compare: fc.constant([]),
      success: fc.uniqueArray(aLeasedPut, { maxLength: 3, selector: ({ key }) => key }),
      failure: fc.constant([]),
    }),
  },
);

const aPrefix = fc.constantFrom('', 'a', 'a/', 'b', '\xff');

/** Changes to the cluster's settings, some of them invalid. */
export const aSetting: fc.Arbitrary<SettingRequest> = fc.oneof(
  fc
    .tuple(aPrefix, fc.integer({ min: 0, max: 2_000 }))
    .map(([prefix, bytes]) => ({ kind: 'setQuota' as const, prefix, bytes, range: prefixRange(prefix) })),
  aPrefix.map((prefix) => ({ kind: 'removeQuota' as const, prefix })),
  fc
    .tuple(aPrefix, aKey)
    .map(([prefix, start]) => ({ kind: 'countQuota' as const, prefix, range: { ...prefixRange(prefix), start } })),
  fc.record({
    kind: fc.constant('raiseLevel' as const),
    level: fc.integer({ min: 0, max: 2 }),
    members: fc.array(fc.integer({ min: 1, max: 4 }), { maxLength: 5 }),
  }),
);

/** Adds with a TTL, alone or in a transaction. They need feature level 7. */
export const anExpiringAdd: fc.Arbitrary<KeyRequest> = fc
  .tuple(anAddition, aTtl, fc.boolean())
  .map(([addition, ttlMs, alone]): KeyRequest => {
    const add = { ...addition, ttlMs };
    return alone ? add : { kind: 'txn', compare: [], success: [add, { kind: 'get', key: add.key }], failure: [] };
  });

/** Adds to two counters, with and without a TTL, some of which restart it. They need feature level 10. */
export const aCounterRequest: fc.Arbitrary<KeyRequest> = fc
  .tuple(
    fc.record({
      kind: fc.constant('add' as const),
      key: fc.constantFrom('n', 'm'),
      delta: fc.integer({ min: -3, max: 2 }),
    }),
    fc.oneof(
      fc.constant({}),
      fc.record({ ttlMs: aTtl }),
      fc.record({ ttlMs: aTtl, restartTtl: fc.constant(true as const) }),
    ),
    fc.constantFrom({}, {}, { min: 0 }, { max: -1 }),
    fc.boolean(),
  )
  .map(([addition, expiry, bound, alone]): KeyRequest => {
    const add = { ...addition, ...expiry, ...bound };
    return alone ? add : { kind: 'txn', compare: [], success: [add, { kind: 'get', key: add.key }], failure: [] };
  });

const aQueue = fc.constantFrom('a/', 'q/');
const aJobKey = (state: fc.Arbitrary<JobState>) =>
  fc
    .record({
      queue: aQueue,
      state,
      order: fc.nat(2).map((priority) => jobOrder(priority)),
      id: fc.constantFrom('x', 'y\n\xff'),
      losses: fc.constantFrom(0, 8, 9),
    })
    .map(jobKey);
const aJobPut = (state: fc.Arbitrary<JobState>) =>
  fc.record({ kind: fc.constant('put' as const), key: aJobKey(state), value: aValue, prev: fc.boolean() });

const aJobOperation: fc.Arbitrary<Operation> = fc.oneof(
  { weight: 3, arbitrary: aJobPut(fc.constant('waiting')).map((put) => ({ ...put, enqueue: true as const })) },
  fc.tuple(aJobPut(fc.constant('delayed')), aTtl).map(([put, ttlMs]) => ({ ...put, ttlMs, enqueue: true as const })),
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('delete' as const),
      range: aQueue.map((queue) => prefixRange(`${queue}waiting/`)),
      prev: fc.boolean(),
      claim: fc.record({ limit: fc.integer({ min: 1, max: 3 }), lease: fc.integer({ min: 1, max: 2 }) }),
    }),
  },
  // Plain puts can make keys that collide when they move.
  fc
    .tuple(aJobPut(fc.constantFrom('waiting', 'delayed', 'running')), fc.constantFrom({}, { lease: 1 }))
    .map(([put, lease]) => ({ ...put, ...lease })),
);

/** Transactions on job queues, and the leases that they use. They need feature level 7. */
export const aJobRequest: fc.Arbitrary<KeyRequest> = fc.oneof(
  fc.record({ kind: fc.constant('grantLease' as const), id: fc.integer({ min: 1, max: 2 }), ttlMs: aTtl }),
  {
    weight: 3,
    arbitrary: fc
      .array(aJobOperation, { minLength: 1, maxLength: 3 })
      .map((success): KeyRequest => ({ kind: 'txn', compare: [], success, failure: [] })),
  },
);
