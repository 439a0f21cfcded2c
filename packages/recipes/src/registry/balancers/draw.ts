import { perList, type Candidate, type Chance } from './balancer.js';

/** The running totals of the weights, or `alike` if all weights are equal. */
const sumsFor = perList((instances): readonly number[] | 'alike' => {
  let sum = 0;
  const sums = instances.map(({ weight }) => (sum += weight));
  return sum === 0 || instances.every(({ weight }) => weight === instances[0]!.weight) ? 'alike' : sums;
});

/** Where one of them is, by chance: each as often as its weight says. @returns undefined for none */
export function placeByWeight(instances: readonly Candidate[], chance: Chance): number | undefined {
  const { length } = instances;
  if (length < 2) return length === 0 ? undefined : 0;
  const sums = sumsFor(instances);
  if (sums === 'alike') return Math.floor(chance() * length);
  const drawn = chance() * sums[length - 1]!;
  let [low, high] = [0, length - 1];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sums[middle]! > drawn) high = middle;
    else low = middle + 1;
  }
  return low;
}
