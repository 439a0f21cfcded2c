import { inspect } from 'node:util';
import { RaftCore } from '../../src/core/core.js';
import type { CoreInit } from '../../src/core/ready.js';
import { SeededRandom } from '../../src/testing/seeded-random.js';

export class Difference extends Error {}

/** Strict about the order of keys too, and several times as fast as `isDeepStrictEqual`. */
function same(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a)) return Array.isArray(b) && a.length === b.length && a.every((each, i) => same(each, b[i]));
  const keys = Object.keys(a);
  return same(keys, Object.keys(b)) && keys.every((key) => same(a[key as never], b[key as never]));
}

/** One core, with a record of its trace and its random draws. */
function observed(Core: typeof RaftCore, init: CoreInit, seed: number, traced: boolean) {
  const events: unknown[] = [];
  const source = new SeededRandom(seed);
  const nextInt = (n: number) => {
    events.push({ draw: n });
    return source.nextInt(n);
  };
  const core = new Core({ ...init, random: { nextInt }, ...(traced && { trace: (event) => void events.push(event) }) });
  function call(name: string, args: unknown[]) {
    let result: unknown;
    let thrown: (Error & { code?: string }) | undefined;
    try {
      result = Reflect.apply(Reflect.get(core, name), core, args);
    } catch (error) {
      thrown = error as Error;
    }
    // A core that has broken an invariant is never used again, so its state is not compared.
    if (thrown !== undefined) return { thrown, seen: { result, error: [thrown.name, thrown.code] } };
    const progress: unknown[] = [];
    core.visitProgress((id, state, match) => progress.push(id, state, match));
    const getters = [core.hasReady(), core.leasePosition, core.heardCommit, core.durableIndex, core.unappliedBytes];
    return { thrown, seen: { result, events: events.splice(0), status: core.status(), progress, getters } };
  }
  return { core, call };
}

const queries = ['constructor', 'hasReady', 'termAt', 'entryAt', 'status'];
const inputs = Object.entries(Object.getOwnPropertyDescriptors(RaftCore.prototype))
  .filter(([name, { value }]) => typeof value === 'function' && !queries.includes(name))
  .map(([name]) => name);

/** A current core that passes each input to a released one too. It throws a `Difference` unless they act alike. */
export function twinCore(Released: typeof RaftCore, init: CoreInit, traced: boolean): RaftCore {
  const seed = init.random.nextInt(2 ** 30);
  const released = observed(Released, init, seed, traced);
  const current = observed(RaftCore, init, seed, traced);
  const twin = Object.create(current.core);
  let before: unknown;
  for (const name of inputs) {
    twin[name] = (...args: unknown[]) => {
      const expected = released.call(name, args);
      const actual = current.call(name, args);
      if (!same(expected.seen, actual.seen)) {
        const facts = { config: init.config, before, name, args, released: expected.seen, current: actual };
        throw new Difference(inspect(facts, { depth: 7, breakLength: 240, compact: 5 }));
      }
      if (actual.thrown !== undefined) throw actual.thrown;
      before = { name, args, status: actual.seen.status };
      return actual.seen.result;
    };
  }
  return twin;
}
