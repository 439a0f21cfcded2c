import { runTogether, type TurnResult } from '../method/turn-limit.js';
import { recipeSuite } from '../recipes/recipe-suite.js';
import type { RecipeCase } from '../recipes/recipe.js';
import type { Suite } from '../suite.js';
import { cases, keys, type CaseName, type Order } from './cases.js';

const program = new URL('./client-process.js', import.meta.url);
const defaultClients = 64;
/** A message takes three commits, so this is as many commits as in the warm-up of a single writer. */
const groupCounts = { cold: 100, warmUp: 900 };

function caseOf(name: CaseName, what: string): RecipeCase {
  // A group processes one message at a time, so more subscribers would only wait.
  const clientsOf: RecipeCase['clients'] = ({ clients }) => (name === 'group' ? 1 : (clients?.[0] ?? defaultClients));
  return {
    what,
    clients: clientsOf,
    ...(name === 'group' ? { counts: groupCounts } : {}),
    async prepare(members, options) {
      const clients = clientsOf(options);
      await Promise.all(
        members.map((member, i) => {
          // Processes that went through the keys in step would conflict on each.
          const first = Math.floor((i * keys.length) / members.length);
          return member.ask({ type: 'prepare', name, clients, first } satisfies Order);
        }),
      );
      return (whole) =>
        runTogether(members, whole, (member, limit) => member.ask<TurnResult>({ type: 'run', limit } satisfies Order));
    },
  };
}

function suiteOf(name: keyof typeof cases, summary: string): Suite {
  const all = Object.entries(cases[name]).map(([each, what]) => [each, caseOf(each as CaseName, what)] as const);
  return recipeSuite(`${summary}, beside Redis with appendfsync always`, {
    name,
    baseline: 'redis',
    program,
    cases: Object.fromEntries(all),
  });
}

/** Cache hits and writes. */
export const cacheSuite = suiteOf('cache', 'cache hits and writes');
/** Takes of a rate limiter. */
export const limiterSuite = suiteOf('limiter', 'exact and leased takes of a rate limiter');
/** Publishing and consuming. */
export const topicSuite = suiteOf('topic', 'publishing to a topic, and consuming in a group');
