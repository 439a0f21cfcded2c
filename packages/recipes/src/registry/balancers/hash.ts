import { invalidWrite } from '@coterie/errors';
import { checkObject, optionsOf } from '../../kernel/arguments.js';
import { wellFormed } from '../../kernel/names.js';
import { systemRandom } from '../../kernel/system-random.js';
import { before, Pending, type Balancer, type Candidate, type Chance } from './balancer.js';
import { placeByWeight } from './draw.js';

/** `sticky` remembers at least this many keys, and at most twice as many. */
const stickyLeast = 100_000;

/** A text as a number from 0 to below 1, the same in every process. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  // Texts that differ in their last character alone lie close together until here.
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) / 2 ** 32;
}

/** How much an instance is meant for a key: by its weight, and so that others keep theirs when one comes or goes. */
const draw = (key: string, { id, weight }: Candidate): number => -weight / Math.log(hashOf(`${key}\n${id}`) || 1e-12);

/**
 * Maps each `hashKey` to the same instance in every process. Adding or removing an instance moves only that instance's
 * keys. Without a key, it picks at random by weight.
 *
 * @param opts `load`: when an instance has this multiple of its fair share of active requests, the key's next instance
 *   takes over. At least 1. Default: 1.25.
 */
export function consistentHash(opts: { load?: number | undefined } = {}, chance?: Chance): Balancer {
  const { load = 1.25 } = optionsOf(opts, ['load']);
  if (!(load >= 1)) throw invalidWrite('load', 'must be a number of at least 1');
  const pending = new Pending();
  return {
    choose(instances, { hashKey }) {
      if (hashKey === undefined) return instances[placeByWeight(instances, chance ?? systemRandom) ?? 0];
      const weights = instances.reduce((sum, { weight }) => sum + weight, 0);
      const each = (load * (pending.total + 1)) / weights;
      let best: Candidate | undefined;
      let bestDraw = -Infinity;
      for (const instance of instances) {
        if (pending.of(instance.id) >= Math.ceil(each * instance.weight)) continue;
        const drawn = draw(hashKey, instance);
        if (drawn > bestDraw) [best, bestDraw] = [instance, drawn];
      }
      return best;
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
  // In two halves, of which the older one goes as a whole: to find the oldest key of one map, Node steps over all that
  // were deleted before it.
  let [recent, older] = [new Map<string, string>(), new Map<string, string>()];
  return before(inner, (instances, hints) => {
    const key = hints.hashKey ?? '';
    const last = recent.get(key) ?? older.get(key);
    const found = instances.find(({ id }) => id === last) ?? inner.choose(instances, hints);
    if (found === undefined) return undefined;
    recent.set(key, found.id);
    if (recent.size >= stickyLeast) [recent, older] = [new Map<string, string>(), recent];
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
  let [seen, own]: [readonly Candidate[], readonly Candidate[]] = [[], []];
  return before(inner, (instances, hints) => {
    if (instances !== seen) {
      const drawn = instances.map((instance) => ({ instance, drawn: draw(of, instance) }));
      drawn.sort((a, b) => b.drawn - a.drawn);
      own = drawn.slice(0, size).map(({ instance }) => instance);
      seen = instances;
    }
    return inner.choose(own, hints);
  });
}
