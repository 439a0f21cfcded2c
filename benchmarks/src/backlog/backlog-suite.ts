import { createQueue, openPeer, type Queue } from 'coterie';
import { median } from '../row.js';
import { inFolder, type MicroRow, type Suite, type SuiteOptions } from '../suite.js';
import { table } from '../table.js';

/** The bytes of a job's data. */
const sizes = { small: 16, large: 2_000 };
const jobCounts = { full: 100_000, quick: 5_000 };
const countLimit = 1_000;
const pageJobs = 100;
const roundsPerRepeat = 5;
/** A page and a limited count may take this share of the time of a full count. */
const shareMax = 0.1;
const timeoutMs = 600_000;

interface BacklogRow extends MicroRow {
  readonly call: string;
  readonly jobs: number;
  readonly ms: number;
  /** Of the time of a full count. */
  readonly share?: number;
}

async function timed(call: () => Promise<number>, expected: number): Promise<number> {
  const startMs = performance.now();
  const found = await call();
  if (found !== expected) throw new Error(`a call found ${found} jobs instead of ${expected}`);
  return performance.now() - startMs;
}

/** Cursors that are spread over the queue, so that no round reads the page of another. */
async function cursorsOf(queue: Queue<string>, jobs: number, rounds: number): Promise<string[]> {
  const all: string[] = [];
  while ((all.length + 1) * pageJobs < jobs)
    all.push((await queue.list('waiting', { after: all.at(-1), limit: pageJobs })).at(-1)!.cursor);
  return Array.from({ length: rounds }, (_, round) => all[Math.floor((round * all.length) / rounds)]!);
}

async function measure(queue: Queue<string>, name: keyof typeof sizes, options: SuiteOptions): Promise<BacklogRow[]> {
  const jobs = options.quick ? jobCounts.quick : jobCounts.full;
  const limits = { signal: options.signal, timeoutMs };
  const data = 'x'.repeat(sizes[name]);
  const backlog = Array.from({ length: jobs }, (_, at) => ({ id: `job-${at}`, data }));
  await queue.addBulk(backlog, limits);
  const times: Record<'full' | 'limited' | 'page', number[]> = { full: [], limited: [], page: [] };
  // The calls alternate, so that a change in the machine's load affects all three.
  for (const after of await cursorsOf(queue, jobs, roundsPerRepeat * options.repeat)) {
    const count = async (limit?: number): Promise<number> => (await queue.counts({ ...limits, limit })).waiting;
    times.full.push(await timed(count, jobs));
    times.limited.push(await timed(() => count(countLimit), countLimit));
    times.page.push(await timed(async () => (await queue.list('waiting', { ...limits, after })).length, pageJobs));
  }
  const drainMs = await timed(() => queue.drain(limits), jobs);
  const row = (call: string, ms: number): BacklogRow => {
    return { case: name, system: 'coterie', call, jobs, ms, opsPerSec: 1_000 / ms, usPerOp: 1_000 * ms };
  };
  const fullMs = median(times.full);
  const compared = (call: string, ms: number): BacklogRow => ({ ...row(call, ms), share: ms / fullMs });
  return [
    row('counts()', fullMs),
    compared(`counts({ limit: ${countLimit} })`, median(times.limited)),
    compared("list('waiting')", median(times.page)),
    row('drain()', drainMs),
  ];
}

/** Listing, counting and draining a large queue. */
export const backlogSuite: Suite = {
  summary: 'a page of 100,000 waiting jobs and a limited count, beside a full count, and the time to remove them',
  cases: Object.keys(sizes),
  systems: [],
  async run(options) {
    const rows: BacklogRow[] = [];
    for (const name of Object.keys(sizes) as (keyof typeof sizes)[]) {
      if (options.cases?.has(name) === false) continue;
      await inFolder(options, async (dataDir) => {
        const peer = await openPeer({ name: 'one', dataDir, cluster: { id: 'backlog', solo: true } });
        rows.push(...(await measure(createQueue(peer, { name: 'jobs' }), name, options).finally(() => peer.close())));
      });
    }
    const lines = rows.map(({ case: name, call, jobs, ms, share }) => {
      return [`${name}: ${call}`, jobs.toLocaleString('en-US'), ms.toFixed(1), share?.toFixed(3) ?? ''];
    });
    options.print(table([['case', 'jobs', 'ms', 'of a full count'], ...lines]));
    if (options.quick) options.print('A quick run is too short to fail on a requirement.');
    const failures = rows
      .filter(({ share = 0 }) => share > shareMax && !options.quick)
      .map((row) => `${row.case}: ${row.call} takes more than ${shareMax} of the time of a full count`);
    for (const line of failures) options.print(line);
    return { rows, failures };
  },
};
