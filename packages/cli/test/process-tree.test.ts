import fs from 'node:fs';
import { expect, test } from 'vitest';
import { processesFromPs } from '../src/process-tree.js';

test('ps, which macOS needs, reports the parent and a stable start time', ({ skip }) => {
  skip(!fs.existsSync('/bin/ps'), 'there is no /bin/ps');
  const own = () => processesFromPs().find(({ pid }) => pid === process.pid);
  expect(own()).toMatchObject({ parent: process.ppid, startTime: expect.stringMatching(/\d\d:\d\d:\d\d/) });
  expect(own()).toEqual(own());
});
