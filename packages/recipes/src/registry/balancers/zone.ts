import { invalidWrite } from '@coterie/errors';
import { checkObject, optionsOf } from '../../kernel/arguments.js';
import { wellFormed } from '../../kernel/names.js';
import { systemRandom } from '../../kernel/system-random.js';
import { before, perList, unchanging, type Balancer, type Candidate, type RandomSource } from './balancer.js';
import { mixed, seedOf } from './hash.js';

/** Options of {@link zoneAware}. */
export interface ZoneOptions {
  /** The zone of this process. */
  zone: string;
  /**
   * All requests stay local while the local zone has at least this fraction of the average available weight per zone.
   * Below that, a proportional share goes to other zones. Default: 0.5.
   */
  minHealthyLocal?: number | undefined;
}

interface Split {
  readonly local: readonly Candidate[];
  readonly others: readonly Candidate[];
  /** The fraction of requests that stay local. */
  readonly stay: number;
}

/** Prefers instances in this process's zone while there are enough of them. `inner` chooses among the candidates. */
export function zoneAware(inner: Balancer, opts: ZoneOptions, rng: RandomSource = systemRandom): Balancer {
  checkObject(inner, 'inner', ['choose']);
  const { zone, minHealthyLocal = 0.5 } = optionsOf(opts, ['zone', 'minHealthyLocal']);
  wellFormed('zone', zone);
  if (!(minHealthyLocal > 0)) throw invalidWrite('minHealthyLocal', 'must be a number above 0');
  const splitOf = perList((instances) => splitBy(instances, zone, minHealthyLocal));
  return before(inner, (instances, hints) => {
    const { local, others, stay } = splitOf(instances);
    // A key always falls on the same side, so that `inner` can keep it on one instance.
    const draw = (): number => (hints.hashKey === undefined ? rng() : mixed(seedOf(hints.hashKey)));
    return inner.choose(others.length === 0 || draw() < stay ? local : others, hints);
  });
}

function splitBy(instances: readonly Candidate[], zone: string, least: number): Split {
  const local = instances.filter((instance) => instance.zone === zone);
  const others = instances.filter((instance) => instance.zone !== zone);
  const weightOf = (list: readonly Candidate[]): number => list.reduce((sum, { weight }) => sum + weight, 0);
  const zones = new Set([zone, ...others.map((instance) => instance.zone)]).size;
  const share = weightOf(instances) / zones;
  const stay = local.length === 0 ? 0 : share === 0 ? 1 : weightOf(local) / share / least;
  return { local: unchanging(local), others: unchanging(others), stay: Math.min(1, stay) };
}
