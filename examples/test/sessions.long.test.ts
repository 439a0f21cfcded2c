import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test('three Express processes share logins, a rate limit and invalidations, and survive a kill', async () => {
  const program = fileURLToPath(new URL('../dist/sessions/main.js', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [program]);
  expect(stdout.trim().split('\n')).toEqual([
    'before the login: 401, 401, 401',
    'after a login on a: ann, ann, ann',
    'seven orders, spread over all replicas: 200, 200, 200, 200, 200, 429, 429',
    'the price: 10, 10, 10',
    'loads for reading it again: 0, 0, 0',
    'the price after a change on c: 12, 12, 12',
    expect.stringMatching(/^killing the leader, [abc]$/),
    'on the other replicas: ann, ann',
    'another order: 429',
    'after its restart: ann, ann, ann',
    'after a logout on b: 401, 401, 401',
  ]);
}, 120_000);
