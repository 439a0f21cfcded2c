import { invalidWrite } from '@coterie/errors';
import { checkObject, optionsOf } from '../../kernel/arguments.js';
import { wellFormed } from '../../kernel/names.js';
import { systemRandom } from '../../kernel/system-random.js';
import { before, Pending, perList, unchanging, type Balancer, type Candidate, type RandomSource } from './balancer.js';
import { drawByWeight } from './draw.js';

/** `sticky` remembers at least this many keys, and at most twice as many. */
const stickyKeysMin = 100_000;

/** For each list, `consistentHash` remembers this many choices in all, and up to `ranksMax` of them for one key. */
const rememberedMax = 100_000;
const ranksMax = 8;

const fnvPrime = 0x01000193;

/** Continues an FNV-1a hash. */
function extend(state: number, text: string): number {
  for (let i = 0; i < text.length; i++) state = Math.imul(state ^ text.charCodeAt(i), fnvPrime);
  return state;
}

/** All that the mapping needs of a key. Every release must compute the same mapping. */
export const seedOf = (key: string): number => extend(extend(0x811c9dc5 | 0, key), '\n');

/** Turns a hash into a number above 0 and below 1. */
export function mixed(hash: number): number {
  // Without this mixing, ids that differ only in their last character get similar hashes.
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) / 2 ** 32 || 1e-12;
}

/** The score of weighted rendezvous hashing. A key belongs to the instance with the highest one. */
const scoreOf = (hash: number, weight: number): number => -weight / Math.log(hash);

interface Packed {
  readonly instances: readonly Candidate[];
  /** For each id: the length of the prefix that it shares with the one before, its own length, and its other codes. */
  readonly codes: Int32Array;
  /** During a scan, the hash of each prefix of the previous id. */
  readonly states: Int32Array;
}

function pack(instances: readonly Candidate[]): Packed {
  const codes = new Int32Array(instances.reduce((sum, { id }) => sum + 2 + id.length, 0));
  let [last, next] = ['', 0];
  for (const { id } of instances) {
    let at = 0;
    while (at < last.length && id[at] === last[at]) at++;
    codes[next++] = at;
    codes[next++] = id.length;
    while (at < id.length) codes[next++] = id.charCodeAt(at++);
    last = id;
  }
  const states = new Int32Array(1 + instances.reduce((max, { id }) => Math.max(max, id.length), 0));
  return { instances, codes, states };
}

function highest(
  { instances, codes, states }: Packed,
  seed: number,
  allowed: (instance: Candidate) => boolean,
): Candidate | undefined {
  states[0] = seed;
  let best: Candidate | undefined;
  let bestScore = -Infinity;
  let next = 0;
  for (const instance of instances) {
    let at = codes[next++]!;
    let state = states[at]!;
    for (const length = codes[next++]!; at < length;)
      states[++at] = state = Math.imul(state ^ codes[next++]!, fnvPrime);
    const hash = mixed(state);
    // A score is at most weight / (1 - hash), which spares most logarithms. The factor covers rounding.
    if (instance.weight < bestScore * (1 - hash) * 0.999) continue;
    const score = scoreOf(hash, instance.weight);
    if (score > bestScore && allowed(instance)) [best, bestScore] = [instance, score];
  }
  return best;
}

/**
 * Maps each `hashKey` to the same instance in every process. Adding or removing an instance moves only that instance's
 * keys. Without a key, it picks at random by weight.
 *
 * @param opts `load`: when an instance has this multiple of its fair share of active requests, the key's next instance
 *   takes over. At least 1. Default: 1.25.
 */
export function consistentHash(opts: { load?: number | undefined } = {}, rng?: RandomSource): Balancer {
  const { load = 1.25 } = optionsOf(opts, ['load']);
  if (!(load >= 1)) throw invalidWrite('load', 'must be a number of at least 1');
  const pending = new Pending();
  const tableOf = perList((instances) => ({
    packed: pack(instances),
    weights: instances.reduce((sum, { weight }) => sum + weight, 0),
    // The first choice of each key, the second of those keys that needed one, and so on.
    ranks: Array.from({ length: Math.min(ranksMax, instances.length) }, () => new Map<number, Candidate>()),
  }));
  return {
    choose(instances, { hashKey }) {
      if (hashKey === undefined) return drawByWeight(instances, rng ?? systemRandom);
      const { packed, weights, ranks } = tableOf(instances);
      const seed = seedOf(hashKey);
      const each = (load * (pending.total + 1)) / weights;
      // Negated, because the share is NaN if no instance has a weight.
      const hasCapacity = ({ id, weight }: Candidate): boolean => !(pending.of(id) >= Math.ceil(each * weight));
      const busy: Candidate[] = [];
      for (const rank of ranks) {
        let choice = rank.get(seed);
        if (choice === undefined) {
          if (ranks.reduce((sum, { size }) => sum + size, 0) >= rememberedMax) for (const full of ranks) full.clear();
          choice = highest(packed, seed, (instance) => !busy.includes(instance));
          if (choice === undefined) break;
          rank.set(seed, choice);
        }
        if (hasCapacity(choice)) return choice;
        busy.push(choice);
      }
      return highest(packed, seed, hasCapacity);
    },
    began: ({ id }) => pending.began(id),
    ended: ({ id }) => pending.ended(id),
  };
}

/**
 * Picks the same instance for a `hashKey` as long as that instance is available. Requests without a key all share one
 * instance. `inner` makes the first choice.
 */
export function sticky(inner: Balancer): Balancer {
  checkObject(inner, 'inner', ['choose']);
  // Two generations, of which the older is dropped whole. To find the oldest key of a single Map, V8 steps over all
  // keys that were deleted before it.
  let [recent, older] = [new Map<string, string>(), new Map<string, string>()];
  const byId = perList((instances) => new Map<string | undefined, Candidate>(instances.map((each) => [each.id, each])));
  return before(inner, (instances, hints) => {
    const key = hints.hashKey ?? '';
    const last = recent.get(key) ?? older.get(key);
    const found = byId(instances).get(last) ?? inner.choose(instances, hints);
    if (found === undefined) return undefined;
    recent.set(key, found.id);
    if (recent.size >= stickyKeysMin) [recent, older] = [new Map<string, string>(), recent];
    return found;
  });
}

/**
 * Limits `inner` to `size` instances, a different subset in each process. This bounds the number of connections when
 * there are thousands of callers and instances.
 *
 * @param opts `of`: a name that identifies this process, such as its host name
 */
export function subset(size: number, inner: Balancer, opts: { of: string }): Balancer {
  if (!(Number.isInteger(size) && size >= 1)) throw invalidWrite('size', 'must be a positive integer');
  checkObject(inner, 'inner', ['choose']);
  const { of } = optionsOf(opts, ['of']);
  wellFormed('of', of);
  const seed = seedOf(of);
  const subsetOf = perList((instances) => {
    const scored = instances.map((instance) => ({
      instance,
      score: scoreOf(mixed(extend(seed, instance.id)), instance.weight),
    }));
    scored.sort((a, b) => b.score - a.score);
    return unchanging(scored.slice(0, size).map(({ instance }) => instance));
  });
  return before(inner, (instances, hints) => inner.choose(subsetOf(instances), hints));
}
