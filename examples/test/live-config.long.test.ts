import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test('three replicas follow a gray rollout, a promotion and a rollback while the leader is killed', async () => {
  const program = fileURLToPath(new URL('../dist/live-config/main.js', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [program]);
  const servedAfter = (step: string): string[] => {
    const lines = stdout.split(`${step}:\n`)[1]?.split('\n').slice(0, 3) ?? [];
    return lines.map((line) => /serves release (.*) \(/.exec(line)?.[1] ?? line);
  };
  const [main, gray] = ['1, oldpay, 1000 ms', '2, newpay, 2000 ms'];

  // Buckets are a hash of the gray and the instance id, so every run selects the same replicas.
  expect(servedAfter('published')).toEqual([main, main, main]);
  expect(servedAfter('gray at 10 %')).toEqual([gray, main, main]);
  expect(servedAfter('gray at 50 %')).toEqual([gray, gray, main]);
  expect(servedAfter('promoted')).toEqual(Array(3).fill('3, newpay, 2000 ms'));
  expect(servedAfter('rolled back')).toEqual(Array(3).fill('4, oldpay, 1000 ms'));
  expect(stdout).toMatch(/gray at 10 %:.*killing the leader, [abc].*gray at 50 %:/s);

  const switches = new Set(stdout.match(/(?<=switches to ).*/g));
  expect([...switches]).toEqual(['oldpay with a timeout of 1000 ms', 'newpay with a timeout of 2000 ms']);
  expect(stdout.match(/(?<=^audit \d: ).*/gm)).toEqual([
    'publish by ann',
    'gray.start by ann',
    'gray.percent by ann',
    'gray.promote by bob',
    'rollback by bob',
  ]);
  expect(stdout).toContain('the audit chain verifies\n');
});
