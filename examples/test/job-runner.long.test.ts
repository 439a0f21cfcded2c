import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { faultsOf, readPage } from '../src/job-runner/verdict.js';

test('each due job takes effect once among five replicas, even if one crashes during a run', async () => {
  const program = fileURLToPath(new URL('../dist/job-runner/main.js', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [program]);
  expect(stdout).toContain('\n4 replicas ended in the middle of a run; each run had its effect once\n');
  // What was begun by one and done by another.
  const begun = [...stdout.matchAll(/^(\w) begins (\S+)$/gm)].map(([, , run]) => run);
  expect(new Set(begun).size).toBeLessThan(begun.length);
});

test('the check detects a missing or duplicated run', () => {
  const page = (balance: number, ...seconds: number[]) =>
    readPage(`balance ${balance}\n${seconds.map((s) => `billing@2026-05-01T12:00:0${s}.000Z by a\n`).join('')}`);
  expect(faultsOf(page(30, 3, 2, 1), 1_000)).toEqual([]);
  expect(faultsOf(page(20, 3, 1), 1_000)).toEqual(['1 due before 2026-05-01T12:00:03.000Z did not run']);
  expect(faultsOf(page(30, 2, 1), 1_000)).toEqual(['2 invoices make a balance of 30']);
  expect(() => readPage('503')).toThrow("a page begins with '503'");
});
