// Five replicas of a service with a scheduled job. Whoever runs it is killed in the middle, now and then, and comes
// back a moment later. Exits 0 if each time that was due had its effect once.
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '../demo/free-ports.js';
import { Replicas } from './replicas.js';
import { faultsOf, readPage, type Page } from './verdict.js';

const names = ['a', 'b', 'c', 'd', 'e'];
const everyMs = 1_000;
/** Runs that are begun before whoever begins the next one is ended. */
const quietRuns = 1;
/** How each of them is ended. The last one is told to stop, as in a deployment. */
const ends = ['SIGKILL', 'SIGKILL', 'SIGKILL', 'SIGTERM'] as const;
const awayMs = 1_000;
/** Invoices that are waited for after the last of them. */
const runsAfter = 3;
/** For all of it: a hang margin. */
const limitMs = 120_000;

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-job-runner-'));
const interrupted = new AbortController();
const restarts: Promise<void>[] = [];
let begun = 0;
let ended = 0;

function hear(name: string, line: string): void {
  console.log(line);
  if (!line.includes(' begins ') || ++begun <= quietRuns) return;
  const signal = ends[ended];
  if (signal === undefined) return;
  begun = 0;
  ended++;
  // The work takes 200 ms: some die before its effect is stored, and one right after that, when it has printed a line.
  restarts.push(replace(name, signal, ended === 3 ? 205 : 50 * ended));
}

async function replace(name: string, signal: (typeof ends)[number], afterMs: number): Promise<void> {
  await sleep(afterMs);
  console.log(`${name} gets ${signal}`);
  await replicas.end(name, signal);
  await sleep(awayMs);
  if (!interrupted.signal.aborted) replicas.start(name);
}

async function pageOf(name: string): Promise<Page | undefined> {
  const answer = await fetch(replicas.url(name), { signal: interrupted.signal }).catch(() => undefined);
  return answer?.ok === true ? readPage(await answer.text()) : undefined;
}

/** Resolves with what a replica shows when it has so many more invoices than now. */
async function more(count: number): Promise<Page> {
  let from: number | undefined;
  for (;;) {
    interrupted.signal.throwIfAborted();
    const page = await pageOf(names[0]!);
    from ??= page?.invoices.size;
    if (page !== undefined && page.invoices.size >= (from ?? 0) + count) return page;
    await sleep(200);
  }
}

async function run(): Promise<number> {
  for (const name of names) replicas.start(name);
  while (ended < ends.length) await more(1);
  await Promise.all(restarts);
  const page = await more(runsAfter);
  const faults = faultsOf(page, everyMs);
  for (const fault of faults) console.log(`FAILED: ${fault}`);
  const by = names.map((name) => `${name} ${[...page.invoices.values()].filter((each) => each === name).length}`);
  console.log(`${page.invoices.size} runs by ${by.join(', ')}`);
  if (faults.length === 0) console.log(`${ended} replicas ended in the middle of a run; each run had its effect once`);
  return faults.length === 0 ? 0 : 1;
}

const program = new URL('./replica.js', import.meta.url);
const replicas = new Replicas(program, names, await freePorts(names.length), folder, { SCHEDULE: '* * * * * *' }, hear);
process.on('exit', () => replicas.killAll());
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => interrupted.abort(new Error(`interrupted by ${signal}`)));
}
const limit = setTimeout(() => interrupted.abort(new Error(`not over within ${limitMs} ms`)), limitMs);
try {
  process.exitCode = await run();
} catch (error) {
  console.error(String(interrupted.signal.reason ?? error));
  process.exitCode = 1;
} finally {
  clearTimeout(limit);
  interrupted.abort();
  await Promise.all(restarts);
  await Promise.all(names.map((name) => replicas.end(name, 'SIGTERM')));
  fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
}
