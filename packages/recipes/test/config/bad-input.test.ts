import { expect, it } from 'vitest';
import { configLimits, createConfig, type Draft, type Gray } from '../../src/index.js';
import { failure } from '../world.js';
import { all, cipher, publish, scene } from './scene.js';

type Given = ReturnType<typeof scene> & { draft: Draft; gray: Gray };
type Case = [name: string, call: (given: Given) => unknown];

/** What a caller in plain JavaScript can pass. */
const untyped = (value: unknown): never => value as never;
const by = { author: 'ann' };
const circular: unknown[] = [];
circular.push(circular);
const start = ({ editor, draft }: Given, opts: object) =>
  editor.gray.start({ name: 'new', draft, rules: [{ percent: 1 }], ...by, ...opts });

const invalid: Case[] = [
  ['no store', () => createConfig(untyped({}))],
  ['an unknown option', ({ a }) => createConfig(a.kv, untyped({ ciper: cipher }))],
  ['a short key', ({ a }) => createConfig(a.kv, { cipher: { keys: { k: Buffer.alloc(16) } } })],
  ['a key as a string', ({ a }) => createConfig(a.kv, { cipher: untyped({ keys: { k: 'x'.repeat(32) } }) })],
  ['a cipher that is no object', ({ a }) => createConfig(a.kv, { cipher: untyped('key') })],
  ['a cipher without keys', ({ a }) => createConfig(a.kv, { cipher: untyped({ keyId: 'k' }) })],
  [
    'a secret without a key id',
    async ({ a, configOf }) =>
      (
        await configOf(a, { cipher: { keys: cipher.keys } })
          .namespace('b')
          .draft()
      )
        .setSecret('a', 'x')
        .publish(by),
  ],
  [
    'a rotation without a cipher',
    ({ a, configOf }) =>
      configOf(a, {})
        .namespace('app')
        .rotate({ keyId: 'k2', ...by }),
  ],
  ['an anchor without a hash', ({ editor }) => editor.verifyAudit({ anchor: untyped({ sequence: 1 }) })],
  ['keep of 0', ({ a }) => createConfig(a.kv, { keep: 0 })],
  ['an empty namespace', ({ a }) => createConfig(a.kv).namespace('')],
  ['a line break in a name', ({ a }) => createConfig(a.kv).namespace('a\nb')],
  ['no schema', ({ a }) => createConfig(a.kv).namespace('a', { schema: untyped({}) })],
  ['an empty key', ({ draft }) => draft.set('', 1)],
  ...[undefined, NaN, 1n, new Date(0), new Map(), () => 1, [undefined], { a: Infinity }, circular].map(
    (value, n): Case => [`a value that is not JSON (${n})`, ({ draft }) => draft.set('a', value)],
  ),
  ['a secret that is no string', ({ draft }) => draft.setSecret('a', untyped(1))],
  ['an array as items', ({ draft }) => draft.replace(untyped([]))],
  ['publish without options', ({ draft }) => draft.publish(untyped(undefined))],
  ['expect as a string', ({ draft }) => draft.publish({ ...by, expect: untyped('1') })],
  ['expect of null', ({ draft }) => draft.publish({ ...by, expect: untyped(null) })],
  ['save without a name', ({ draft }) => draft.save(by)],
  ['an unknown draft', ({ editor }) => editor.drafts.open('none')],
  ['a rollback to the future', ({ editor }) => editor.rollback({ to: 9, ...by })],
  ['a diff with an unknown version', ({ editor }) => editor.diff(1, 9)],
  ['a negative limit', ({ editor }) => all(editor.history({ limit: -1 }))],
  ['an invalid date', ({ editor }) => all(editor.audit({ since: new Date(NaN) }))],
  ['an unknown encryption key', ({ editor }) => editor.rotate({ keyId: 'toString', ...by })],
  ...[[], [{}], [{ labels: {} }], [{ percent: 101 }], [{ percent: '5' }], [{ label: {} }], [{ labels: { a: 1 } }]].map(
    (rules): Case => [`the rules ${JSON.stringify(rules)}`, (given) => start(given, { rules })],
  ),
  ['a rule that is no object', (given) => start(given, { rules: [5] })],
  ['a rule with a key but no percent', (given) => start(given, { rules: [{ labels: { a: 'b' }, key: 'a' }] })],
  ['a fractional priority', (given) => start(given, { priority: 0.5 })],
  ['items as a draft', (given) => start(given, { draft: { a: 1 } })],
  ['a foreign draft', async (given) => start(given, { draft: await given.configOf(given.a).namespace('b').draft() })],
  ['an unknown gray', ({ editor }) => editor.gray.open('none')],
  ['a percent for a label rule', ({ gray }) => gray.setPercent(5)],
  ['a monitor without a threshold', ({ gray }) => gray.autoRollback(untyped({ metric: () => 1 }))],
  ['labels that are no strings', ({ editor }) => editor.client({ labels: untyped({ a: 1 }) })],
  ['labels as a string', ({ editor }) => editor.client({ labels: untyped('a=b') })],
  ['a negative fallback delay', ({ editor }) => editor.client({ fallbackAfterMs: -1 })],
  ['an empty path', ({ editor }) => editor.client({ fallbackFile: '' })],
  ['no listener', async ({ editor }) => (await editor.client({ report: false })).on('a', untyped(undefined))],
];

const shared = Array.from({ length: 30 }).reduce((value) => [value, value], 'x'.repeat(100));
const tooLarge: Case[] = [
  ['a large value', ({ draft }) => draft.set('a', 'x'.repeat(configLimits.releaseBytes))],
  ['a large secret', ({ draft }) => draft.setSecret('a', 'x'.repeat(configLimits.releaseBytes + 1))],
  ['a value that expands exponentially', ({ draft }) => draft.set('a', shared)],
  ['a large release', ({ draft }) => draft.set('a', 'é'.repeat(configLimits.releaseBytes / 2)).publish(by)],
  [
    'many items',
    ({ draft }) =>
      draft.replace(
        Object.fromEntries(
          Array(configLimits.items + 1)
            .fill(0)
            .entries(),
        ),
      ),
  ],
  ['large labels', ({ editor }) => editor.client({ labels: { a: 'x'.repeat(configLimits.rulesBytes) } })],
];

it.each([
  ...invalid.map(([name, call]) => [name, 'ERR_INVALID_ARGUMENT', call] as const),
  ...tooLarge.map(([name, call]) => [name, 'ERR_TOO_LARGE', call] as const),
])('refuses %s with %s and leaves the store unchanged', async (_, code, call) => {
  const given = scene({ cipher });
  await publish(given.editor, { n: 1 });
  const draft = await given.editor.draft();
  const gray = await given.editor.gray.start({ name: 'g', draft, rules: [{ labels: { a: 'b' } }], ...by });
  const before = await given.dump();
  expect((await failure((async () => call({ ...given, draft, gray }))())).code).toBe(code);
  expect(await given.dump()).toBe(before);
});
