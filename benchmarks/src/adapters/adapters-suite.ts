import { askAll } from '../groups/deployment.js';
import type { Worker } from '../load/worker.js';
import { shareOf, totalOf, type TurnLimit } from '../method/turn-limit.js';
import { recipeSuite } from '../recipes/recipe-suite.js';
import type { RecipeCase } from '../recipes/recipe.js';
import type { Suite } from '../suite.js';
import type { Load, Order, Sample } from './adapter-process.js';

/** Each process generates the load for a part of the turn, so that the leader and both followers count. */
async function runInRotation(members: readonly Worker[], load: Load, whole: TurnLimit): Promise<Sample> {
  const { ms, operations } = whole;
  const samples: Sample[] = [];
  for (const [i, member] of members.entries()) {
    const limit = {
      ...whole,
      ms: ms / members.length,
      operations: operations && shareOf(operations, members.length, i),
    };
    samples.push(await member.ask<Sample>({ type: 'run', ...load, limit } satisfies Order));
  }
  return { ...totalOf(samples), latenciesMs: samples.flatMap(({ latenciesMs }) => latenciesMs) };
}

const caseOf = (what: string, load: Load): RecipeCase => ({
  what,
  clients: () => load.width,
  // A broadcast goes from one server to another.
  needsSeveral: load.keys === undefined,
  async prepare(members) {
    const ports = await askAll<number>(members, { type: 'listen' } satisfies Order);
    await Promise.all(members.map((each, i) => each.ask({ type: 'connect', port: ports.at(i - 1)! } satisfies Order)));
    return (limit) => runInRotation(members, load, limit);
  },
});

const summary = "Socket.IO broadcasts and rate-limited requests, beside the libraries' Redis adapters";

/** The Socket.IO adapter and the rate-limit store, beside those for Redis. */
export const adaptersSuite: Suite = recipeSuite(summary, {
  name: 'adapters',
  baseline: 'redis',
  program: new URL('./adapter-process.js', import.meta.url),
  cases: {
    'broadcast-1': caseOf('broadcasts, one at a time', { width: 1 }),
    'broadcast-256': caseOf('broadcasts, 256 in flight', { width: 256 }),
    'hot-key-1': caseOf('requests for one key, one at a time', { width: 1, keys: 1 }),
    'hot-key-64': caseOf('requests for one key, 64 in flight', { width: 64, keys: 1 }),
    'many-keys-1': caseOf('requests for 10,000 keys, one at a time', { width: 1, keys: 10_000 }),
    'many-keys-64': caseOf('requests for 10,000 keys, 64 in flight', { width: 64, keys: 10_000 }),
  },
});
