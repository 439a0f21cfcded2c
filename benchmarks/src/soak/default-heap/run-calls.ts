// Native memory that only a full garbage collection frees is invisible to V8. A small heap hides it, because it is
// collected often. So these processes have Node's default heap, and each makes one kind of call.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { inBuild, installOtherBuild } from '../../method/other-build.js';
import { ceilingOf, MemoryPeak } from '../memory-ceiling.js';
import { calls } from './calls.js';
import type { Order } from './store-process.js';

/**
 * What `docs/operations/sizing.md` adds to its formula for the default heap.
 *
 * With a budget of 64 MiB, the formula gives 352 MiB. With 16 callers on 300,000 keys with values of 256 bytes,
 * `RssAnon` peaked at 133 MiB on Node 20 and 243 MiB on Node 24 for ranges of 100 keys, and at 151 and 254 MiB for
 * ranges of 1 to 512 keys. Each is one run of `npm run soak -- peer/range-100 peer/range-mixed`, on Linux with two
 * shared cores.
 */
const garbageMiB = 128;
/** Memory has leveled off if the second half of the rounds raises its peak by at most this factor. */
const levelFactor = 1.1;
/** An early collection can keep the peak level for several rounds. */
const roundsMin = 8;
/**
 * A call that leaves little garbage can take 60 rounds to reach its first full collection, and twice that to count as
 * level. More rounds do not hide a steady leak: its share of the peak only grows.
 */
const roundsMax = 160;
/** An order that takes this long is stuck. */
const orderMsMax = 600_000;

/** The last process makes the calls. */
const deployments = { peer: ['peer'], worker: ['host', 'worker'] };

/** Each call in each deployment, by names such as `worker/get`. */
export const heapCases = Object.fromEntries(
  Object.keys(calls).flatMap((call) =>
    Object.entries(deployments).map(([name, roles]) => [`${name}/${call}`, { call, roles }] as const),
  ),
);

class StoreProcess {
  /** In MiB, up to the end of each round. */
  readonly peaks: number[] = [];
  readonly #child: ChildProcess;
  readonly #memory: MemoryPeak;
  readonly #ended: Promise<string>;

  constructor(
    readonly role: string,
    dataDir: string,
    program: URL,
    signal: AbortSignal,
  ) {
    const env = { ...process.env, NODE_OPTIONS: '' };
    this.#child = fork(program, [role, dataDir], { execArgv: [], env, signal, killSignal: 'SIGKILL' });
    this.#memory = new MemoryPeak(this.#child);
    this.#ended = once(this.#child, 'exit').then(([code, killedBy]) => `ended with ${killedBy ?? code}`, String);
  }

  get peak(): number {
    return this.peaks.at(-1) ?? 0;
  }

  get isLevel(): boolean {
    const rounds = this.peaks.length;
    return rounds >= roundsMin && this.peak <= levelFactor * this.peaks[Math.floor(rounds / 2) - 1]!;
  }

  endRound(): void {
    this.peaks.push(Math.max(this.peak, Math.ceil(this.#memory.take())));
  }

  async run(order: Order): Promise<void> {
    this.#child.send(order);
    const done = once(this.#child, 'message', { signal: AbortSignal.timeout(orderMsMax) });
    const failure = await Promise.race([this.#ended, done.then(() => undefined, String)]);
    if (failure !== undefined) throw new Error(`${this.role}: ${failure}`);
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#ended;
  }
}

/** @returns the failures */
async function runCase(name: string, start: (role: string) => StoreProcess): Promise<string[]> {
  const { call, roles } = heapCases[name]!;
  const ceiling = Math.floor(ceilingOf(calls[call]!.terms) + garbageMiB);
  const processes: StoreProcess[] = [];
  try {
    for (const role of roles) {
      processes.push(start(role));
      await processes.at(-1)!.run('open');
    }
    for (let round = 0; round < roundsMax; round++) {
      await processes.at(-1)!.run({ call, round });
      for (const each of processes) each.endRound();
      const above = processes.find(({ peak }) => peak > ceiling);
      if (above !== undefined) return [`the ${above.role} has ${above.peak} MiB, above the ceiling of ${ceiling}`];
      if (processes.every(({ isLevel }) => isLevel)) return [];
    }
    return [`memory still grows after ${roundsMax} rounds`];
  } catch (error) {
    return [(error as Error).message];
  } finally {
    await Promise.all(processes.map((each) => each.kill()));
    for (const { role, peak, peaks } of processes) {
      console.log(`  ${name.padEnd(22)}${role.padEnd(8)}${peak} of ${ceiling} MiB; by round: ${peaks.join(' ')}`);
    }
  }
}

/**
 * Runs each case on its own copy of a store that is larger than its cache.
 *
 * @param build a built checkout or a stored release to test instead of this checkout
 * @returns the failures of each case
 */
export async function runHeapCases(
  names: readonly string[],
  build: string | undefined,
  folder: string,
  signal: AbortSignal,
): Promise<string[][]> {
  if (names.length === 0 || !MemoryPeak.isMeasured) return [];
  console.log(`default heap: ${names.length} cases on Node ${process.version}`);
  const installed = build === undefined ? undefined : await installOtherBuild(build, folder);
  const program = inBuild(new URL('./store-process.js', import.meta.url), installed);
  const filled = path.join(folder, 'filled');
  const filler = new StoreProcess('peer', filled, program, signal);
  await filler.run('fill').finally(() => filler.kill());
  const results: string[][] = [];
  for (const name of names) {
    signal.throwIfAborted();
    const dataDir = path.join(folder, 'copy');
    fs.cpSync(filled, dataDir, { recursive: true });
    const failures = await runCase(name, (role) => new StoreProcess(role, dataDir, program, signal));
    results.push(failures.map((failure) => `${name}: ${failure}`));
    fs.rmSync(dataDir, { recursive: true, force: true, maxRetries: 5 });
  }
  return results;
}
