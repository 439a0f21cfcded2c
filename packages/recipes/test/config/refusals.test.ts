import { CoterieError } from '@coterie/errors';
import { describe, expect, it, vi } from 'vitest';
import type { StandardSchema } from '../../src/config/schema.js';
import { createConfig, type ConfigNamespace } from '../../src/index.js';
import { failure } from '../world.js';
import { cipher, keys, publish, scene } from './scene.js';

/** Accepts only numbers, and has a default. */
const schema: StandardSchema<Record<string, unknown>> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (input) => {
      const wrong = Object.entries(input as object).filter(([, value]) => typeof value !== 'number');
      const issues = wrong.map(([key]) => ({ path: [key], message: 'expected a number' }));
      return issues.length > 0 ? { issues } : { value: { retries: 3, ...(input as object) } };
    },
  },
};

const value = 'a value that must stay private';
const good = (editor: ConfigNamespace) => publish(editor, { fee: 1 });
const bad = (editor: ConfigNamespace) => publish(editor, { fee: value });
const badGray = async (editor: ConfigNamespace) =>
  editor.gray.start({
    name: 'canary',
    draft: (await editor.draft()).set('fee', value),
    rules: [{ percent: 100 }],
    author: 'ann',
  });

interface Case {
  readonly what: string;
  readonly steps: readonly ((editor: ConfigNamespace) => Promise<unknown>)[];
  readonly name?: string;
  readonly prefix?: string;
  readonly advice: string;
}

describe.each<Case>([
  { what: 'a later release', steps: [good, bad], advice: '`coterie config rollback pay/prod 1 --author NAME`' },
  { what: 'the first release', steps: [bad], advice: '`coterie config set pay/prod KEY VALUE' },
  { what: 'a gray release', steps: [badGray], advice: '`coterie config gray abandon pay/prod canary --author' },
  { what: 'a name with shell syntax', steps: [good, bad], name: 'a; b', advice: 'config rollback NAMESPACE 1 ' },
  {
    what: 'a namespace under a key prefix',
    steps: [good, bad],
    prefix: 'shop/',
    advice: 'rollback({ to: 1, author })',
  },
])('the refusal of $what', ({ steps, name = 'pay/prod', prefix, advice }) => {
  function handles() {
    const { world, a, b } = scene();
    const warn = vi.fn<(fields: object) => void>();
    const logger = { debug: vi.fn(), info: vi.fn(), warn, error: warn };
    const [editor, follower] = [a, b].map(({ kv, clock }) =>
      createConfig(prefix === undefined ? kv : kv.namespace(prefix), { clock, logger }),
    );
    return { world, warn, editor: editor!.namespace(name), follower: follower!.namespace(name, { schema }) };
  }

  it('names the release, the key and the way out at the start', async () => {
    const { editor, follower } = handles();
    for (const step of steps) await step(editor);
    const error = await failure(follower.client());
    const issues = [{ path: ['fee'], message: 'expected a number' }];
    const fields = {
      code: 'ERR_INVALID_ARGUMENT',
      argument: 'items',
      issues,
      outcome: 'not-applied',
      retryable: false,
    };
    expect({ ...error }).toEqual(fields);
    expect(error).not.toHaveProperty('cause');
    const runbook = 'docs/operations/recovery.md#the-application-cannot-start';
    for (const part of [
      `release ${steps.length} of '${name}'`,
      'fee:',
      advice,
      'coterie serve --data-dir DIR',
      runbook,
    ])
      expect(error.stack).toContain(part);
    expect(error.message).not.toContain(value);
  });

  it('names them in the remedy of a running instance, which a process warning also shows', async () => {
    const { world, warn, editor, follower } = handles();
    await follower.client();
    for (const step of steps) await step(editor);
    await world.pass(12_000);
    expect(warn).toHaveBeenCalledOnce();
    const { remedy } = warn.mock.lastCall![0] as { remedy: string };
    for (const part of [`Release ${steps.length} is refused`, '"fee"', advice, 'coterie serve --data-dir DIR'])
      expect(remedy).toContain(part);
    expect(remedy).not.toContain(value);
  });
});

it('a running instance advises its last good release, not the refused one before', async () => {
  const { world, logs, configOf, b, editor } = scene();
  await good(editor);
  await configOf(b).namespace('app', { schema }).client();
  await bad(editor);
  await publish(editor, { other: 2 });
  await world.settle();
  expect(logs.at(-1)).toMatch(/Release 3 is refused.*rollback app 1 /);
});

it('a release that cannot be decrypted is named too, and keeps its cause', async () => {
  const { configOf, a, b } = scene({ cipher });
  const editor = configOf(a).namespace('app');
  await good(editor);
  await (await editor.draft()).setSecret('password', value).publish({ author: 'ann' });
  const cause = new Error('the vault is down');
  const open = (own: typeof cipher | { keys: () => never }) => configOf(b, { cipher: own }).namespace('app').client();
  const wrongKey = await failure(open({ ...cipher, keys: { ...keys, k1: keys.k2 } }));
  expect(wrongKey.message).toMatch(/^release 2 of 'app' is refused: .*'password'.*config rollback app 1 /);
  const thrower = (): never => {
    throw cause;
  };
  expect(await failure(open({ keys: thrower }))).toMatchObject({ argument: 'cipher.keys', cause });
});

it.each([
  ['ERR_TIMEOUT', 'a range did not finish within 10 ms'],
  ['ERR_NO_LEADER', 'no leader within 10 ms'],
] as const)('a start that fails with %s names the namespace and fallbackFile', async (code, message) => {
  const { world, follower } = scene();
  const cause = new Error('first');
  vi.spyOn(world.engine, 'range').mockRejectedValue(new CoterieError(code, { message, cause, problems: [] }));
  const error = await failure(follower.client());
  expect(error).toMatchObject({ code, cause, problems: [], retryable: true });
  expect(error.message).toMatch(
    new RegExp(`^the configuration 'app' cannot be loaded.* not answer: ${message}\\. .*fallbackFile`),
  );
});

it("a schema's defaults do not apply before the first release", async () => {
  const { world, configOf, b, editor } = scene();
  const client = await configOf(b).namespace('app', { schema }).client();
  expect(client.get('retries')).toBeUndefined();
  await good(editor);
  await world.settle();
  expect(client.get('retries')).toBe(3);
});
