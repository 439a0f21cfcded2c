import { systemRandom } from '../../kernel/system-random.js';
import { forget, Pending, type Balancer, type Candidate, type RandomSource } from './balancer.js';
import { placeByWeight, weighed } from './draw.js';

/** The weight of a new latency in the average. */
const latencyWeight = 0.2;
/** A latency decays by this factor when its instance is passed over, so that a once slow instance is tried again. */
const latencyDecay = 0.995;
/** A failure counts as at least this latency. Fast failures would otherwise attract all requests. */
const failureMs = 1_000;

/**
 * The power of two choices: the cheaper of two random instances, which keeps processes from all choosing the same one.
 * The first is drawn by weight and wins ties, so under low load each instance gets its share.
 */
function betterOfTwo(
  instances: readonly Candidate[],
  cost: (instance: Candidate) => number,
  rng: RandomSource,
  passedOver?: (instance: Candidate) => void,
): Candidate | undefined {
  const { length } = instances;
  if (length < 2) return instances[0];
  const table = weighed(instances);
  const at = placeByWeight(table, rng);
  const first = table.list[at]!;
  const second = table.list[(at + 1 + Math.floor(rng() * (length - 1))) % length]!;
  const [better, other] = cost(second) < cost(first) ? [second, first] : [first, second];
  passedOver?.(other);
  return better;
}

/** The active requests of an instance, relative to its weight. */
const loadOf = (pending: Pending, { id, weight }: Candidate): number => pending.of(id) / Math.max(weight, 1e-9);

/** Of two random instances, picks the one with fewer active requests from this process, relative to its weight. */
export function leastPending(rng: RandomSource = systemRandom): Balancer {
  const pending = new Pending();
  const cost = (instance: Candidate): number => loadOf(pending, instance);
  return {
    choose: (instances) => betterOfTwo(instances, cost, rng),
    began: ({ id }) => pending.began(id),
    ended: ({ id }) => pending.ended(id),
  };
}

/**
 * Of two random instances, picks the one likely to respond first, based on recent latency and active requests. A slow
 * response counts at once and then decays gradually.
 */
export function peakEwma(rng: RandomSource = systemRandom): Balancer {
  const pending = new Pending();
  const latencies = new Map<string, number>();
  const cost = (instance: Candidate): number => (latencies.get(instance.id) ?? 0) * (1 + loadOf(pending, instance));
  return {
    choose(instances) {
      forget(latencies, instances);
      return betterOfTwo(instances, cost, rng, ({ id }) => {
        const latencyMs = latencies.get(id);
        if (latencyMs !== undefined) latencies.set(id, latencyMs * latencyDecay);
      });
    },
    began: ({ id }) => pending.began(id),
    ended({ id }, outcome) {
      pending.ended(id);
      // An infinite latency would turn the average into NaN for good.
      const measuredMs = Math.min(outcome.latencyMs, Number.MAX_SAFE_INTEGER);
      const latencyMs = outcome.ok === false ? Math.max(failureMs, measuredMs) : measuredMs;
      const before = latencies.get(id) ?? latencyMs;
      latencies.set(id, latencyMs > before ? latencyMs : before + (latencyMs - before) * latencyWeight);
    },
  };
}
