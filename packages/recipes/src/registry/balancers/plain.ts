import { systemRandom } from '../../kernel/system-random.js';
import { forget, type Balancer, type Chance } from './balancer.js';
import { placeByWeight } from './draw.js';

/** Picks each instance in turn and ignores weights. Each process starts at a random position. */
export function roundRobin(chance: Chance = systemRandom): Balancer {
  let next = Math.floor(chance() * 2 ** 31);
  return { choose: (instances) => instances[next++ % instances.length] };
}

/** Picks a random instance, in proportion to its weight. */
export function random(chance: Chance = systemRandom): Balancer {
  return { choose: (instances) => instances[placeByWeight(instances, chance) ?? 0] };
}

/**
 * Smooth weighted round-robin. With weights 5 and 1, the second instance is picked in the middle of every six picks.
 */
export function weighted(): Balancer {
  const scores = new Map<string, number>();
  return {
    choose(instances) {
      forget(scores, instances);
      let best = instances[0];
      let total = 0;
      for (const instance of instances) {
        const score = (scores.get(instance.id) ?? 0) + instance.weight;
        scores.set(instance.id, score);
        total += instance.weight;
        if (score > scores.get(best!.id)!) best = instance;
      }
      if (best !== undefined) scores.set(best.id, scores.get(best.id)! - total);
      return best;
    },
  };
}
