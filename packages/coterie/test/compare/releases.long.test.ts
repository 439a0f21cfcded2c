import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { beforeAll, describe, expect, test } from 'vitest';
import { checkout } from '../released/released-build.mjs';
import { record, recordMsMax, versions, type Cells } from './builds.js';
import { describeDifference, differences } from './differences.js';
import { baselines, explains, intended } from './intended.js';
import { loadRecording, saveRecording } from './recordings.js';

// The program uses every recipe and adapter with 1 and 100 callers: without a fault, in an outage, across a compacted
// gap, and while one or all handles close, with and without a quorum. Tours without faults cover further methods.
// See "The same scenario on two releases" in docs/internals/testing.md.
const pattern = process.env['COTERIE_COMPARE_CELLS'] ?? '';
const shouldRecord = process.env['COTERIE_COMPARE_RECORD'] === '1';
const isComplete = pattern === '';
/** Every so many cells run on the release although they are stored. A prime, so that they have different faults. */
const sampleStep = 97;

const newPath = temporaryPaths();
const exactly = (names: string[]) => `^(${names.map((name) => name.replace(/[^\w ]/g, '\\$&')).join('|')})$`;
const broken = (cells: Cells) =>
  Object.entries(cells).flatMap(([name, { facts }]) => facts['broken']?.map((error) => `${name}: ${error}`) ?? []);

let subject: Cells;
beforeAll(async () => {
  subject = await record(undefined, pattern, newPath());
}, recordMsMax);

test('every scenario runs to completion on the current build', () => {
  expect(Object.keys(subject)).not.toEqual([]);
  expect(broken(subject)).toEqual([]);
});

describe.each(baselines)('compared with %s', (version) => {
  const entries = intended.filter(({ releases }) => releases.includes(version));
  let released = loadRecording(version);
  const unexplained = () =>
    differences(released, subject).filter((difference) => !entries.some((entry) => explains(entry, difference)));

  // The release itself confirms each failure, so an edited scenario or another Node.js version causes no false one.
  beforeAll(async () => {
    const suspects = new Set(unexplained().map(({ cell }) => cell));
    const names = Object.keys(subject).filter((name) => suspects.has(name) || !(name in released));
    const due = shouldRecord ? pattern : exactly(names);
    if (shouldRecord || names.length > 0) released = { ...released, ...(await record(version, due, newPath())) };
    if (shouldRecord) saveRecording(version, released);
  }, recordMsMax);

  test('results, errors, order and costs differ only as intended', () => {
    expect(unexplained().map(describeDifference).join('\n')).toBe('');
  });

  test.runIf(isComplete)('each intended difference occurs', () => {
    const found = differences(released, subject);
    expect(entries.filter((entry) => !found.some((difference) => explains(entry, difference)))).toEqual([]);
  });

  test.runIf(isComplete)(
    'that release reproduces a sample of its own recording',
    { timeout: recordMsMax },
    async () => {
      const names = Object.keys(subject).filter((_, at) => at % sampleStep === 0);
      const again = await record(version, exactly(names), newPath());
      expect(Object.keys(again)).toEqual(names);
      expect([...differences(released, again), ...differences(again, released)].map(describeDifference)).toEqual([]);
    },
  );
});

test('the last release is a baseline, and intended differences refer only to baselines', () => {
  expect(baselines).toContain(versions.at(-1));
  expect(intended.flatMap(({ releases }) => releases).filter((version) => !baselines.includes(version))).toEqual([]);
});

test('each intended difference is in the changelog of a later version', () => {
  const text = fs.readFileSync(path.join(checkout, 'CHANGELOG.md'), 'utf8');
  const since = (version: string) => text.split(`\n## ${version}`)[0]!.replaceAll('**', '').replace(/\s+/g, ' ');
  const missing = intended.filter(({ releases, changelog }) =>
    releases.some((each) => !since(each).includes(changelog)),
  );
  expect(missing).toEqual([]);
});

test.runIf(isComplete)('every exported recipe and adapter has a scenario', () => {
  // From `dist`, which loads many times faster than the sources.
  const script = `
    const names = async (entry) => Object.keys(await import('coterie/' + entry));
    const adapters = ['express-session', 'fastify', 'keyv', 'rate-limit', 'socket.io', 'unstorage'].map(names);
    const recipes = (await names('recipes')).filter((name) => name.startsWith('create'));
    console.log(JSON.stringify(recipes.concat(...(await Promise.all(adapters)))));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', script], { cwd: import.meta.dirname });
  const exported = JSON.parse(output.toString()) as string[];
  const covered = Object.keys(subject).flatMap((name) => /^\w+(?=.* \/ outage )/.exec(name) ?? []);
  // A default export is another name of an adapter. The channel adapter has no scenario, but tests of its own.
  const exempt = ['default', 'createChannelAdapter'];
  expect(exported.filter((name) => !exempt.includes(name) && !covered.includes(name))).toEqual([]);
});
