// Runs the first program of each recipe page, unchanged, in two processes that share a working directory.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { expect, it, onTestFinished, vi } from 'vitest';
import { allExamples, examplesOfPage } from '../tidy/examples.js';
import { pages, root } from '../tidy/source-tree.js';

// Below node_modules, so that a program imports the built package by name.
const programs = path.join(root, 'node_modules', '.cache', 'coterie', 'recipe-pages');
const recipes = pages()
  .filter(({ file }) => file.startsWith('docs/recipes/'))
  .map((page) => ({ name: path.basename(page.file, '.md'), ...examplesOfPage(page)[0]! }));

function startProgram(file: string, cwd: string, args: string[]) {
  const child = spawn(process.execPath, [file, ...args], { cwd, env: { ...process.env, FORCE_COLOR: '0' } });
  const closed = once(child, 'close');
  const lines: string[] = [];
  let stderr = '';
  createInterface(child.stdout).on('line', (line) => lines.push(line));
  child.stderr.on('data', (chunk) => (stderr += String(chunk)));
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await closed;
    expect(stderr).toBe('');
  });
  return {
    pid: String(child.pid),
    /** The rest of each line of output that starts with `prefix`. */
    printed: (prefix: string) =>
      lines.filter((line) => line.startsWith(prefix)).map((line) => line.slice(prefix.length).trim()),
    exited: async () => expect(await closed).toEqual([0, null]),
    async interrupt() {
      child.kill('SIGINT');
      expect(await closed).toEqual([null, 'SIGINT']);
    },
  };
}

type Program = ReturnType<typeof startProgram>;
type Scenario = (both: [Program, Program], start: (...args: string[]) => Program) => Promise<void>;

const eventually = (check: () => void) => vi.waitFor(check, { timeout: 40_000, interval: 50 });
const printedBy = (all: Program[], prefix: string) => all.flatMap((one) => one.printed(prefix));
const sorted = (numbers: string[]) => numbers.map(Number).sort((x, y) => x - y);
const oneTo = (length: number) => Array.from({ length }, (_, i) => i + 1);
const exited = (all: Program[]) => Promise.all(all.map((one) => one.exited()));
const untilPrinted = (all: Program[], prefix: string, count: number) =>
  eventually(() => expect(printedBy(all, prefix).length, prefix).toBeGreaterThanOrEqual(count));
const untilEachPrinted = (all: Program[], prefix: string) =>
  Promise.all(all.map((one) => untilPrinted([one], prefix, 1)));
const busiestFirst = ([a, b]: [Program, Program], prefix: string): [Program, Program] =>
  a.printed(prefix).length >= b.printed(prefix).length ? [a, b] : [b, a];

async function interrupt(all: Program[]): Promise<void> {
  for (const one of all) await one.interrupt();
}

const scenarios: Record<string, Scenario> = {
  async locks(both) {
    await exited(both);
    expect(sorted(printedBy(both, 'sold ticket'))).toEqual(oneTo(10));
    // Processes that ran one after the other would pass without a lock.
    for (const one of both) expect(sorted(one.printed('sold ticket'))).not.toEqual(oneTo(5));
  },

  async leadership(both) {
    const billed = 'billed batch';
    await untilEachPrinted(both, 'campaigning');
    await untilPrinted(both, billed, printedBy(both, billed).length + 3);
    const [leader, standby] = busiestFirst(both, billed);
    expect(standby.printed(billed)).toEqual([]);
    await leader.interrupt();
    await untilPrinted([standby], billed, 2);
    await standby.interrupt();
    const batches = printedBy([leader, standby], billed).map(Number);
    expect(batches).toEqual(oneTo(batches.length));
  },

  async cron(both) {
    const report = 'report for';
    await untilEachPrinted(both, 'next run at');
    await untilPrinted(both, report, printedBy(both, report).length + 3);
    const [first, second] = busiestFirst(both, report);
    await first.interrupt();
    await untilPrinted([second], report, second.printed(report).length + 2);
    await second.interrupt();
    const times = printedBy(both, report);
    expect(times).toEqual([...new Set(times)]);
  },

  async queues(both) {
    await untilEachPrinted(both, 'sent');
    // The second worker must finish the jobs that the first process added, and repeat none.
    await both[0].interrupt();
    await untilPrinted(both, 'sent', 10);
    await both[1].interrupt();
    const added = both.flatMap(({ pid }) => oneTo(5).map((i) => `{ to: 'user${i}.${pid}@example.com' }`));
    expect(printedBy(both, 'sent').sort()).toEqual(added.sort());
  },

  async topics(both) {
    await untilPrinted(both, 'received', 4);
    await interrupt(both);
    expect(both[0].printed('received')).toEqual(both[1].printed('received'));
    expect(both[0].printed('received').sort()).toEqual(both.map(({ pid }) => `{ order: ${pid} }`).sort());
  },

  async services(both) {
    await untilEachPrinted(both, '');
    await interrupt(both);
    expect(printedBy(both, '').sort().join()).toMatch(/^2 (seats taken in process \d+),4 \1$/);
  },

  async barriers(both) {
    await exited(both);
    for (const one of both) expect(one.printed('both have')).toEqual(['started', 'finished']);
  },

  async counters(both) {
    await exited(both);
    expect(sorted(printedBy(both, 'invoice'))).toEqual(oneTo(6));
    expect(sorted(printedBy(both, 'total'))).toEqual([3, 6]);
  },

  async 'rate-limiter'(both) {
    await exited(both);
    expect([printedBy(both, 'allowed').length, printedBy(both, 'denied').length]).toEqual([5, 3]);
  },

  async cache(both, start) {
    await untilEachPrinted(both, 'free');
    const all = [...both, start('pro')];
    await untilEachPrinted(all, 'pro');
    await interrupt(all);
  },

  async configuration(both, start) {
    await untilEachPrinted(both, 'timeout is 500');
    const all = [...both, start('3000')];
    await untilEachPrinted(all, 'timeout is now 3000');
    await interrupt(all);
  },

  async discovery(both) {
    for (const { pid } of both) await untilEachPrinted(both, `paid in process ${pid}`);
    const [first, second] = both;
    await first.interrupt();
    await untilPrinted([second], 'paid', second.printed('paid').length + 3);
    await second.interrupt();
  },
};

it('has a scenario for every recipe page and every multi-process example', () => {
  expect(Object.keys(scenarios).sort()).toEqual(recipes.map(({ name }) => name).sort());
  const marked = allExamples().filter(({ words }) => words.includes('multi-process'));
  expect(marked.map(({ at }) => at)).toEqual(recipes.map(({ at }) => at));
});

// On Windows, kill() cannot send the Ctrl-C that the pages describe.
it.skipIf(process.platform === 'win32').each(recipes)(
  'the first program of $name behaves as documented in two processes',
  async ({ name, code }) => {
    const file = path.join(programs, `${name}.mjs`);
    fs.mkdirSync(programs, { recursive: true });
    fs.writeFileSync(file, code);
    const cwd = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-recipe-'));
    // These hooks run in reverse order, so the processes end first.
    onTestFinished(() => fs.rmSync(cwd, { recursive: true, force: true }));
    const start = (...args: string[]) => startProgram(file, cwd, args);
    await scenarios[name]!([start(), start()], start);
  },
  120_000,
);
