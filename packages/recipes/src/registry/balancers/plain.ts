import { systemRandom } from '../../kernel/system-random.js';
import { perList, type Balancer, type Candidate, type RandomSource } from './balancer.js';
import { drawByWeight } from './draw.js';
import { seedOf } from './hash.js';

/** `weighted` remembers its position in this many lists. */
const positionsMax = 10_000;

/** Picks each instance in turn and ignores weights. Each process starts at a random position. */
export function roundRobin(rng: RandomSource = systemRandom): Balancer {
  let next = Math.floor(rng() * 2 ** 31);
  return { choose: (instances) => instances[next++ % instances.length] };
}

/** Picks a random instance, in proportion to its weight. */
export function random(rng: RandomSource = systemRandom): Balancer {
  return { choose: (instances) => drawByWeight(instances, rng) };
}

/**
 * Smooth weighted round-robin. With weights 5 and 1, the second instance is picked in the middle of every six picks.
 */
export function weighted(): Balancer {
  let last: Turn = { at: 0, index: 0 };
  // By the ids of a list, because a filter in front may alternate between lists and pass a new array each time.
  const positions = new Map<number, Turn>();
  const scheduleOf = perList((list) => {
    if (positions.size >= positionsMax) positions.clear();
    const key = seedOf(list.map(({ id }) => id).join());
    return { list, key, turns: turnsAfter(positions.get(key) ?? last, list) };
  });
  return {
    choose(instances) {
      const { list, key, turns } = scheduleOf(instances);
      positions.set(key, (last = turns.pop() ?? last));
      if (turns.length === 0) for (const turn of turnsAfter(last, list)) turns.push(turn);
      return list[last.index];
    },
  };
}

/** A pick of the instance at `index`, in virtual time. */
interface Turn {
  readonly at: number;
  readonly index: number;
}

/**
 * The next one to three turns per instance on average, latest first. An instance's turns are evenly spaced by its
 * weight, and instances of equal weight are staggered.
 */
function turnsAfter(last: Turn, instances: readonly Candidate[]): Turn[] {
  const heaviest = instances.reduce((max, { weight }) => Math.max(max, weight), 0);
  const rates = instances.map(({ weight }) => (heaviest === 0 ? 1 : weight / heaviest));
  const until = last.at + (2 * rates.length) / rates.reduce((sum, rate) => sum + rate, 0);
  const counts = new Map<number, number>();
  const ranks = rates.map((rate) => counts.set(rate, (counts.get(rate) ?? 0) + 1).get(rate)!);
  const turns: Turn[] = [];
  for (const [index, rate] of rates.entries()) {
    const phase = ranks[index]! / (counts.get(rate)! + 1);
    for (let n = Math.floor(last.at * rate - phase), at; (at = (n + phase) / rate) <= until; n++)
      if (at > last.at || (at === last.at && index > last.index)) turns.push({ at, index });
  }
  return turns.sort((a, b) => b.at - a.at || b.index - a.index);
}
