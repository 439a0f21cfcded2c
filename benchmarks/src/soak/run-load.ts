import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import type { MemberOrder, Step } from './load-member.js';
import { bulkKeys, keyOf, type Load, rangeKeys } from './loads.js';
import { aboveCeiling, ceilingOf, MemoryPeak, type MemoryTerms, smallHeap } from './memory-ceiling.js';

/** A step that takes this long is stuck. */
const stepMsMax = 1_200_000;
/** So that a member that was down needs a snapshot. This log is on disk. */
const limits = { trailingEntries: 10, trailingBytes: 2 ** 18 };

/** What a step adds to the formula. It lasts, because the allocator seldom returns memory to the system. */
function termsOf(step: Step, load: Load): MemoryTerms {
  const { valueBytes } = load;
  if (step === 'ranges') return { pendingCalls: 16, callBytes: rangeKeys(load) * valueBytes };
  if (step === 'burst') return { pendingCalls: bulkKeys(load), callBytes: valueBytes };
  if (step === 'catch up' && load.ttlMs) return { ttlKeys: 2 * load.keys };
  if (step === 'backup') return { longReaders: 1 };
  return step === 'large delete' ? { revisionBytes: bulkKeys(load) * valueBytes } : {};
}

/** A member's process, whose memory is compared with the ceiling after each step. */
class Member {
  readonly failures: string[] = [];
  readonly #title: string;
  readonly #load: Load;
  readonly #child: ChildProcess;
  readonly #peak: MemoryPeak;
  readonly #ended: Promise<string>;
  #terms: MemoryTerms;

  constructor(title: string, order: MemberOrder) {
    const { keys, ttlMs, callers, valueBytes } = (this.#load = order.load);
    this.#title = title;
    this.#terms = {
      ttlKeys: ttlMs ? keys : 0,
      nameBytes: keyOf(0).length,
      pendingCalls: callers,
      callBytes: valueBytes,
    };
    this.#child = fork(new URL('./load-member.js', import.meta.url), [JSON.stringify(order)], {
      execArgv: [smallHeap],
    });
    this.#peak = new MemoryPeak(this.#child);
    this.#ended = once(this.#child, 'exit').then(([code, signal]) => `ended with ${signal ?? code}`, String);
  }

  /** @throws if the process ends, which includes a failed call, a lost lock and an exhausted heap */
  async run(...steps: readonly Step[]): Promise<void> {
    for (const step of steps) {
      const [name, startMs] = [`${this.#title}, ${step}`, performance.now()];
      this.#terms = { ...this.#terms, ...termsOf(step, this.#load) };
      this.#child.send(step);
      const done = once(this.#child, 'message', { signal: AbortSignal.timeout(stepMsMax) });
      const failure = await Promise.race([this.#ended, done.then(() => undefined, String)]);
      if (failure !== undefined) throw new Error(`${name}: ${failure}`);
      const [peak, seconds] = [this.#peak.take(), (performance.now() - startMs) / 1_000];
      const memory = `${peak.toFixed(0).padStart(4)} of ${ceilingOf(this.#terms).toFixed(0)} MiB`;
      console.log(`  ${name.padEnd(28)}${memory}${seconds.toFixed(1).padStart(8)} s`);
      this.failures.push(...aboveCeiling(peak, this.#terms).map((text) => `${name}: ${text}`));
    }
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#ended;
  }
}

/** Takes a load through the life of a cluster, at the smallest budget. @returns the failures */
export async function runLoad(load: Load, folder: string, signal: AbortSignal): Promise<string[]> {
  const ports = await freePorts(2);
  const [url, members] = [`ws://127.0.0.1:${ports[0]}`, [] as Member[]];
  const start = (title: string, name: 'a' | 'b', directory: string = name, grows = name === 'b'): Member => {
    signal.throwIfAborted();
    const cluster = { id: 'soak', ...(grows ? { join: [url] } : { peers: { a: url } }) };
    const listen = { host: '127.0.0.1', port: ports[name === 'a' ? 0 : 1]! };
    const options = { name, cluster, listen, dataDir: path.join(folder, directory), limits };
    members.push(new Member(title, { load, options, backupFile: path.join(folder, 'backup') }));
    return members.at(-1)!;
  };
  const killAll = () => Promise.all(members.map((member) => member.kill()));
  const failures: string[] = [];
  signal.addEventListener('abort', () => void killAll());
  try {
    await start('first', 'a').run('open', 'lock', 'fill', 'ranges', 'old revisions', 'backup', 'overwrite');
    await killAll();
    const leader = start('after a kill', 'a', 'a', true);
    await leader.run('open', 'lock');
    const joined = start('from a snapshot', 'b');
    await joined.run('open', 'lock');
    await leader.run('burst');
    await joined.run('demote');
    await joined.kill();
    await leader.run('overwrite');
    await start('lagging', 'b').run('catch up', 'lock', 'count');
    await leader.run('count');
    await killAll();
    await start('restored', 'a', 'restored').run('restore', 'open', 'count', load.ttlMs ? 'expire' : 'lock');
    if (!load.ttlMs) await members.at(-1)!.run('large delete');
  } catch (error) {
    failures.push((error as Error).message);
  }
  await killAll();
  fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  return [...members.flatMap((member) => member.failures), ...failures];
}
