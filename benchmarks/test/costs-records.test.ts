import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readCommandLine } from '../src/command-line.js';
import { caseNames } from '../src/costs/cases.js';
import { checkRecords, readRecords, recordsFile, writeRecords, type RecordsJob } from '../src/costs/records.js';
import { tolerancePercentMax, type CaseRecord } from '../src/costs/verdict.js';

const put: CaseRecord = { commits: 1, reads: 0, promises: 10, heapBytes: 5000, tolerancePercent: { heapBytes: 5 } };

/** A job whose measurements of `put` take these heap bytes from the list. */
function jobOf(heapBytes: number[]): RecordsJob & { output: string[] } {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-bench-test-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const file = path.join(folder, 'costs.json');
  fs.writeFileSync(file, JSON.stringify({ nodeMajor: 20, cases: { put, get: put } }));
  const output: string[] = [];
  const count = () => Promise.resolve({ ...put, heapBytes: heapBytes.shift()! });
  return { file, nodeMajor: 20, cases: new Set(['put']), count, print: (line) => void output.push(line), output };
}

describe('checking the recorded costs', () => {
  it.each([
    [[5000], 0],
    [[4500], 0],
    [[6000, 5000], 0],
    [[6000, 6000, 6000], 1],
  ])('measures %j, with %i failures', async (heapBytes, failed) => {
    const { attempts, failures } = await checkRecords(jobOf([...heapBytes]));
    expect(attempts.put?.map((attempt) => attempt.heapBytes)).toEqual(heapBytes);
    expect(failures).toHaveLength(failed);
  });

  it('is skipped on another major version of Node', async () => {
    const job = { ...jobOf([]), nodeMajor: 22 };
    expect(await checkRecords(job)).toEqual({ attempts: {}, failures: [] });
    expect(job.output.join()).toContain('The check is skipped');
    await expect(writeRecords(job, 1)).rejects.toThrow('needs Node 20');
  });

  it('refuses a case without a record', async () => {
    await expect(checkRecords({ ...jobOf([]), cases: new Set(['lock']) })).rejects.toThrow('lock has no record');
  });
});

describe('recording costs', () => {
  it('stores the median, and keeps tolerances and other cases', async () => {
    const job = jobOf([6100, 5900, 6000]);
    await writeRecords(job, 3);
    expect(readRecords(job.file).cases).toEqual({ put: { ...put, heapBytes: 6000 }, get: put });
    expect(job.output.join()).toContain('heapBytes was raised, which needs a line in CHANGELOG.md');
  });
});

describe('the committed records', () => {
  it.each(Object.entries(readRecords(recordsFile).cases))('of %s have a case and small tolerances', (name, record) => {
    expect(caseNames).toContain(name);
    expect(Math.max(...Object.values(record.tolerancePercent))).toBeLessThanOrEqual(tolerancePercentMax);
  });
});

describe('the options of the costs suite', () => {
  it.each([
    ['commit --keys 1000', 'only to the suite costs'],
    ['costs --keys 1000001', 'from 100 to 1000000'],
    ['costs --memory-mib 32', 'from 64'],
    ['costs --check --record', '--check cannot be combined with --record'],
    ['costs --record --quick', '--record cannot be combined with --quick'],
  ])('refuse %s', (args, message) => {
    expect(() => readCommandLine(args.split(' '))).toThrow(message);
  });
});
