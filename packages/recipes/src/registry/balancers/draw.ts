import { perList, type Candidate, type RandomSource } from './balancer.js';

interface Weighed {
  readonly list: readonly Candidate[];
  /** The running totals of the weights, or `alike` if all weights are equal. */
  readonly sums: readonly number[] | 'alike';
}

export const weighed = perList((list): Weighed => {
  let sum = 0;
  const sums = list.map(({ weight }) => (sum += weight));
  return { list, sums: sum === 0 || list.every(({ weight }) => weight === list[0]!.weight) ? 'alike' : sums };
});

/** Picks a random instance, in proportion to its weight. */
export function drawByWeight(instances: readonly Candidate[], rng: RandomSource): Candidate | undefined {
  if (instances.length < 2) return instances[0];
  const table = weighed(instances);
  return table.list[placeByWeight(table, rng)];
}

/** Picks a random position in a list that is not empty, in proportion to the weights. */
export function placeByWeight({ list: { length }, sums }: Weighed, rng: RandomSource): number {
  if (sums === 'alike') return Math.floor(rng() * length);
  const drawn = rng() * sums[length - 1]!;
  let [low, high] = [0, length - 1];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sums[middle]! > drawn) high = middle;
    else low = middle + 1;
  }
  return low;
}
