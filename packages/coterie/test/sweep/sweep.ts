// The sweep's store is the model engine. The simulator covers recipes on real peers.
//
// A scenario's invariant must hold, and its work must resume unless its end was reported. A lasting error must be
// reported, but not at each retry. Each `close()` must meet its deadline, and leave no promise, timer, watch, listener,
// close hook or lease.
import { ModelEngine } from '@coterie/kv/testing';
import { createKv } from '@coterie/kv';
import { createCache, createCron, createRegistry } from '../../src/index.js';
import { adapterScenarios } from './adapter-scenarios.js';
import { backlogScenarios } from './backlog-scenarios.js';
import { clockScenarios } from './clock-scenarios.js';
import { closingScenarios } from './closing-scenarios.js';
import { holderScenarios } from './holder-scenarios.js';
import { outcomeScenarios } from './outcome-scenarios.js';
import { removalScenarios } from './removal-scenarios.js';
import { resultScenarios } from './result-scenarios.js';
import { faults, Run, type Scenarios } from './run.js';
import { storeOptionScenarios } from './store-option-scenarios.js';
import { viewScenarios } from './view-scenarios.js';
import { workScenarios } from './work-scenarios.js';

export const scenarios: Scenarios = {
  ...holderScenarios,
  ...workScenarios,
  ...resultScenarios,
  ...closingScenarios,
  ...viewScenarios,
  ...adapterScenarios,
  ...storeOptionScenarios,
  ...removalScenarios,
  ...outcomeScenarios,
  ...clockScenarios,
  ...backlogScenarios,
};

/** Virtual time would not wait for the libraries that recipes load at their first use. */
export async function loadLibraries(): Promise<void> {
  const engine = new ModelEngine();
  await createCron(createKv(engine))
    .schedule('job', 'not an expression', () => undefined)
    .catch(() => undefined);
  const cache = createCache(createKv(engine), { name: 'c' });
  await cache.ready();
  await cache.close();
  const service = createRegistry(createKv(engine)).service('s');
  await service.call(() => undefined).catch(() => undefined);
  await service.close();
  engine.close();
}

/**
 * Counts a scenario's store calls, and runs it again with each fault at each of them.
 *
 * @param choose picks the cells to run
 * @returns one line for each cell that failed
 */
export async function sweep(title: string, choose: <T>(cells: T[]) => T[] = (cells) => cells): Promise<string[]> {
  const { calls, problems } = await new Run().play(scenarios[title]!);
  const failed = problems.map((problem) => `no fault: ${problem}`);
  if (calls.length === 0) failed.push('the scenario makes no call');
  for (const { fault, at } of choose(faults.flatMap((fault) => calls.map((_, at) => ({ fault, at }))))) {
    const run = await new Run(fault, at).play(scenarios[title]!);
    const problem = run.calls[at] === calls[at] ? run.problems[0] : (run.problems[0] ?? 'the run is not repeatable');
    if (problem !== undefined) failed.push(`${fault} at call ${at} (${calls[at]}): ${problem}`);
  }
  return failed;
}
