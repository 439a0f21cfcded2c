import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Outcomes, Round } from './application-process.js';
import { everydayCalls } from './calls.js';
import type { Deployment } from './deployment.js';

/** One call with one habit. */
export interface Cell {
  readonly call: string;
  readonly deployment: Deployment;
  /** Makes few calls, and judges neither time nor memory. */
  readonly quick: boolean;
  readonly fail: (finding: string) => void;
}

const costRatioMax = 3;
/** Less than a promise with its closures, and more than the noise of the heap. */
const keptBytesMax = 250;
/** Sweeps and timers may free memory this long after a call. A topic is trimmed after five seconds. */
const lingerSeconds = 7;
/** Compiled code adds to the heap in the first rounds, but a leak does in every round. */
const growingRoundsMax = 4;
/** Compiled code moves the heap by up to 1 MB, so that fewer than 4,000 handles cannot show `keptBytesMax`. */
const handleRounds = 5;
/** A member frees the calls that it has caught up with, which would hide a leak. So its lag must outlast all rounds. */
const lagMs = { full: 60_000, quick: 12_000 };
const manual = new URL('../../../docs/reference/kv-semantics.md', import.meta.url);

function expectOnly({ fail }: Cell, outcomes: Outcomes, allowed: readonly (string | undefined)[]): void {
  if (Object.keys(outcomes).some((outcome) => !allowed.includes(outcome))) fail(`outcomes ${JSON.stringify(outcomes)}`);
}

async function complete({ member, caller }: Deployment, round: Round): Promise<Outcomes> {
  await member('seed', round);
  await caller('start', round);
  await member('release', round);
  return caller('outcomes');
}

/** The heap once it has stopped shrinking. What is freed later would hide a leak. */
async function settledBytes(deployment: Deployment): Promise<number> {
  for (let before = Infinity; ;) {
    await sleep(500);
    const bytes = await deployment.total('heapBytes');
    if (bytes > 0.99 * before) return bytes;
    before = bytes;
  }
}

/** The growth of the heap per call. It waits only while that exceeds the limit. */
async function keptBytes(deployment: Deployment, baseBytes: number, calls: number): Promise<number> {
  for (let seconds = 0; ; seconds++) {
    const bytes = Math.round(((await deployment.total('heapBytes')) - baseBytes) / calls);
    if (bytes <= keptBytesMax || seconds === lingerSeconds) return bytes;
    await sleep(1_000);
  }
}

/** The calls in the first column of the manual's table. */
function listedExceptions(): string[] {
  const section = /^## Call order$(.*?)^## /ms.exec(fs.readFileSync(manual, 'utf8'))?.[1] ?? '';
  return [...section.matchAll(/^\| `([\w.]+)`/gm)].map((row) => row[1]!);
}

/** Two writes of one key start together. The manual lists exactly the calls that then lose their order. */
async function order({ deployment, fail }: Cell): Promise<string> {
  await deployment.startSolo();
  const found = await deployment.caller('reorderings');
  const listed = listedExceptions();
  const unexplained = (names: string[]) => found.filter(({ calls }) => !calls.some((call) => names.includes(call)));
  for (const { text } of unexplained(listed)) fail(text);
  for (const name of listed) {
    const isNeeded = unexplained(listed.filter((other) => other !== name)).length > unexplained(listed).length;
    if (!isNeeded) fail(`the manual lists ${name}, which kept its order`);
  }
  return `${found.length} pairs differ; the manual lists ${listed.length} calls`;
}

/** Thousands of calls start at once, while the process holds a lock and reads another key. */
async function burst(cell: Cell): Promise<string> {
  const { call, deployment, quick, fail } = cell;
  const { member, caller } = deployment;
  const row = everydayCalls[call]!;
  const limit = row.limit ?? (deployment.isShared ? row.sharedLimit : undefined);
  await deployment.startSolo();
  if (quick) {
    expectOnly(cell, await complete(deployment, { call, count: 500, keys: 500, namespace: 'sample' }), ['right']);
    return '';
  }
  async function cpuUsPerCall(namespace: string, count: number): Promise<number> {
    const round = { call, count, keys: count, namespace };
    await member('seed', round);
    const beforeUs = await deployment.total('cpuUs');
    await caller('start', round);
    const reading = caller('readBeside').then((read) => read === 'right' || fail(`an unrelated get: ${read}`));
    const [outcomes] = await Promise.all([caller('outcomes'), member('release', round), reading]);
    expectOnly(cell, outcomes, ['right', limit !== undefined && count > limit.calls ? limit.code : undefined]);
    return Math.round(((await deployment.total('cpuUs')) - beforeUs) / count);
  }
  await caller('lock');
  await cpuUsPerCall('warm-up', 2_000);
  const fewUs = await cpuUsPerCall('few', 2_000);
  const manyUs = await cpuUsPerCall('many', 20_000);
  if (manyUs > costRatioMax * fewUs) fail(`a call costs ${(manyUs / fewUs).toFixed(1)} times as much`);
  if (!(await caller('unlock'))) fail('the process lost its lock');
  return `${fewUs}, then ${manyUs} µs per call`;
}

/** Calls time out or are aborted while the member lags. The first round fills `openOperations`; no more may stay. */
async function abandon(cell: Cell): Promise<string> {
  const { call, deployment, quick, fail } = cell;
  const count = quick ? 200 : 2_000;
  const round: Round = { call, count, keys: 100, namespace: 'lagging', habit: 'giving up' };
  async function giveUp(): Promise<void> {
    await deployment.caller('start', round);
    // A limiter denies and a cache loads without the cluster, so any result is accepted.
    const allowed = ['right', 'wrong', 'ERR_TIMEOUT', 'ERR_ABORTED', 'ERR_OVERLOADED', 'ERR_NO_LEADER'];
    expectOnly(cell, await deployment.caller('outcomes'), allowed);
  }
  await deployment.startFollower(count);
  await deployment.member('seed', round);
  await deployment.caller('lock');
  await deployment.beginLag(quick ? lagMs.quick : lagMs.full);
  await giveUp();
  let figures = '';
  if (!quick) {
    let heapBytes = await settledBytes(deployment);
    let bytes = Infinity;
    for (let rounds = 0; rounds < growingRoundsMax && bytes > keptBytesMax; rounds++) {
      const beforeBytes = heapBytes;
      await giveUp();
      heapBytes = await settledBytes(deployment);
      bytes = Math.round((heapBytes - beforeBytes) / count);
    }
    if (bytes > keptBytesMax) fail('calls that have ended keep memory');
    if (!(await deployment.caller('lags'))) fail('the member did not lag');
    figures = `${bytes} bytes kept per call`;
  }
  await deployment.endLag();
  expectOnly(cell, await complete(deployment, { call, count: 10, keys: 10, namespace: 'after' }), ['right']);
  return figures;
}

/** Each request creates a handle, uses it for the same key, and drops it. */
async function handles(cell: Cell): Promise<string> {
  const { call, deployment, quick, fail } = cell;
  const { factory } = everydayCalls[call]!;
  const count = quick ? 150 : 1_000;
  const rounds = quick ? 1 : handleRounds;
  const isWarned = async (): Promise<boolean> =>
    factory !== undefined && (await deployment.caller('warnings')).some((text) => text.includes(`${factory}()`));
  const run = (namespace: string, habit?: Round['habit']): Promise<Outcomes> =>
    complete(deployment, { call, count, keys: 1, namespace, ...(habit && { habit }) });
  await deployment.startSolo();
  // Code that is compiled later would count as data, and hide a leak of its size.
  for (let round = 0; round < rounds; round++) expectOnly(cell, await run(`warm-up-${round}`), ['right']);
  if (await isWarned()) fail('one handle caused a warning');
  const startBytes = await deployment.total('heapBytes');
  for (let round = 0; round < rounds; round++) await run(`kept-${round}`);
  // What the calls store takes memory with any handle.
  const keptHandleBytes = await deployment.total('heapBytes');
  const dataBytes = Math.max(0, keptHandleBytes - startBytes);
  for (let round = 0; round < rounds; round++) {
    const running = run(`new-${round}`, 'new handles');
    let outcomes: Outcomes | undefined;
    // The waits of competing limiters can take minutes, so the warning must not depend on their end.
    while (outcomes === undefined) {
      outcomes = await Promise.race([running, sleep(200, undefined)]);
      if (await isWarned()) return 'a warning names the mistake';
    }
    expectOnly(cell, outcomes, ['right']);
  }
  if (quick) return '';
  const bytes = await keptBytes(deployment, keptHandleBytes + dataBytes, rounds * count);
  if (bytes > keptBytesMax) fail('dropped handles keep memory, without a warning');
  return `${bytes} bytes kept per handle`;
}

/** Each returns the figures of its cell. */
export const habits: Readonly<Record<string, (cell: Cell) => Promise<string>>> = { order, burst, abandon, handles };
