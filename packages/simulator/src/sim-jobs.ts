import { fork, type ChildProcess } from 'node:child_process';
import type { SimAnswer, SimTask } from './sim-worker.js';

/** The default worker is `sim-worker.js`, with a time limit far above the slowest seed's. */
export interface JobOptions {
  readonly worker?: URL;
  /** A seed that takes longer counts as hung. */
  readonly seedWallMs?: number;
}

/** The slowest seeds of the recipes take four minutes of CPU time, and the machine may be busy. */
const defaultSeedWallMs = 1_200_000;
/** A process is replaced after this many seeds, so that leaks cannot accumulate. */
const seedsPerProcess = 40;

/** The result of one seed, or how its process ended. */
export type SimOutcome = { readonly task: SimTask } & ({ readonly answer: SimAnswer } | { readonly broke: string });

/** Runs tasks in `jobs` processes, and reports each outcome as it arrives. */
export async function runTasks(
  tasks: Iterable<SimTask>,
  jobs: number,
  onOutcome: (outcome: SimOutcome) => void,
  options: JobOptions = {},
): Promise<void> {
  const queue = tasks[Symbol.iterator]();
  await Promise.all(Array.from({ length: jobs }, () => work(queue, onOutcome, options)));
}

async function work(
  queue: Iterator<SimTask>,
  onOutcome: (outcome: SimOutcome) => void,
  options: JobOptions,
): Promise<void> {
  const { worker = new URL('sim-worker.js', import.meta.url), seedWallMs = defaultSeedWallMs } = options;
  let child: ChildProcess | undefined;
  let done = 0;
  for (let next = queue.next(); next.done !== true; next = queue.next()) {
    child ??= fork(worker, [], { execArgv: ['--max-old-space-size=1536', '--max-semi-space-size=64'] });
    const outcome = await perform(child, next.value, seedWallMs);
    onOutcome(outcome);
    if ('answer' in outcome && ++done % seedsPerProcess !== 0) continue;
    child.kill('SIGKILL');
    child = undefined;
  }
  child?.kill('SIGKILL');
}

function perform(child: ChildProcess, task: SimTask, seedWallMs: number): Promise<SimOutcome> {
  return new Promise((resolve) => {
    const finish = (outcome: SimOutcome): void => {
      clearTimeout(timer);
      child.removeAllListeners();
      child.on('error', () => undefined);
      resolve(outcome);
    };
    const timer = setTimeout(() => finish({ task, broke: `it hung for ${seedWallMs / 1000} s` }), seedWallMs);
    child.on('message', (answer: SimAnswer) => finish({ task, answer }));
    child.on('exit', (code, signal) => finish({ task, broke: `its process ended (${signal ?? `exit code ${code}`})` }));
    child.on('error', (error) => finish({ task, broke: error.message }));
    child.send(task);
  });
}
