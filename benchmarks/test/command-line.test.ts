import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { checkBefore, readCommandLine } from '../src/command-line.js';
import type { Suite } from '../src/suite.js';

const suite: Suite = {
  summary: '',
  cases: ['put', 'put-open'],
  systems: ['coterie', 'floor'],
  run: () => Promise.resolve({ rows: [] }),
};
const check = (...args: string[]): void => checkBefore(readCommandLine(['commit', ...args]), 'commit', suite);

let folder: string;
beforeAll(() => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
});
afterAll(() => fs.rmSync(folder, { recursive: true }));

describe('the command line of the benchmarks', () => {
  it.each([[['a', 'b']], [['a', '--repeat', '0']], [['a', '--clients', '1,x']], [['a', '--unknown']]])(
    'refuses %j',
    (args) => {
      expect(() => readCommandLine(args)).toThrow();
    },
  );

  it('repeats three times by default, and once with --quick', () => {
    expect(readCommandLine(['commit']).repeat).toBe(3);
    expect(readCommandLine(['commit', '--quick']).repeat).toBe(1);
  });

  it('runs the overview once by default', () => {
    expect(readCommandLine([])).toMatchObject({ suites: ['overview'], repeat: 1, target: undefined });
  });

  it('reads the address of a running cluster', () => {
    const { target } = readCommandLine(['--urls', 'ws://a:1, ws://b:1', '--cluster', 'orders']);
    expect(target).toMatchObject({ urls: ['ws://a:1', 'ws://b:1'], cluster: 'orders' });
  });

  it.each([
    ['commit --urls ws://a:1 --cluster c', 'only to the suites overview and cluster'],
    ['--urls ws://a:1 --cluster c --systems coterie', 'cannot be combined'],
    ['--urls ws://a:1 --cluster=', 'needs the cluster id'],
    ['commit --rtt-ms 2', 'only to the suites overview, cluster, and network'],
    ['network --sync-ms slow', 'a number from 0 to 200'],
    ['--urls ws://a:1 --cluster c --rtt-ms 2', 'cannot be combined'],
    ['--urls ws://a:1 --cluster c --against 0.9.0', 'cannot be combined'],
    ['commit --against 0.9.0', '--against applies only to'],
    ['--prefix app/', 'need --urls'],
    ['commit --jobs 5', 'only to the suite queue'],
    ['queue --jobs 0', 'whole number from 1'],
    ['--seconds x', 'must be a number'],
  ])('explains what is wrong with %s', (args, message) => {
    expect(() => readCommandLine(args.split(' '))).toThrow(message);
  });

  it('takes several suites, each once', () => {
    expect(readCommandLine(['lock,election,lock']).suites).toEqual(['lock', 'election']);
  });

  it('takes cases and systems of the suite, and no others', () => {
    expect(() => check('--cases', 'put,put-open', '--systems', 'floor')).not.toThrow();
    expect(() => check('--cases', 'put,put-opne')).toThrow('no case "put-opne": it has put, put-open');
    expect(() => check('--systems', 'coterie,etcd')).toThrow('no system "etcd"');
    expect(() => checkBefore(readCommandLine(['x', '--cases', 'put']), 'x', { ...suite, cases: [] })).toThrow(
      'no case',
    );
  });

  it('accepts --minutes only for the case hour', () => {
    expect(readCommandLine(['a', '--cases', 'hour', '--minutes', '5']).minutes).toBe(5);
    expect(() => readCommandLine(['a', '--cases', 'hour', '--minutes', '0.5'])).toThrow('whole number from 1');
    expect(() => readCommandLine(['a', '--minutes', '5'])).toThrow('for the case hour only');
  });

  it('refuses an unwritable output file before measuring', () => {
    const file = path.join(folder, 'figures.json');
    expect(() => check('--json', file)).not.toThrow();
    expect(fs.existsSync(file)).toBe(false);
    expect(() => check('--json', path.join(folder, 'missing', 'figures.json'))).toThrow('cannot be written');
    expect(() => check('--html', folder)).toThrow('--html');
    expect(() => check('--json', folder)).toThrow('it is a folder');
    expect(() => check('--json', '')).toThrow('needs a file name');
    expect(() => check('--html', file + path.sep)).toThrow('needs a file name');
    expect(() => check('--json', file, '--html', path.relative('.', file))).toThrow('the same file');
  });

  it('refuses a data folder that does not exist', () => {
    expect(() => check('--data', folder)).not.toThrow();
    expect(() => check('--data', path.join(folder, 'missing'))).toThrow('--data');
  });
});
