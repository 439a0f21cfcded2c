import type { SimWorld } from '../sim-world.js';
import { itemKeys, passwordOf, plainKeys, type Instance } from './config-items.js';
import type { ConfigLedger, StoredHead } from './config-ledger.js';

/** What a client or a view showed for one instance at one moment. */
export interface Observation {
  readonly who: string;
  readonly instance: Instance;
  readonly sequence: number;
  readonly version: number | undefined;
  readonly get: (key: string) => unknown;
}

/** What is known about the bucket of one instance in one gray, in percent. */
interface Bounds {
  highestOutside: number;
  lowestInside: number;
}

/** Checks that an instance has one whole release, and the one that the stored rules give it. */
export class AssignmentChecks {
  readonly #world: SimWorld;
  readonly #ledger: ConfigLedger;
  readonly #bounds = new Map<string, Bounds>();

  constructor(world: SimWorld, ledger: ConfigLedger) {
    this.#world = world;
    this.#ledger = ledger;
    world.counts.declare([
      'config release checked',
      'config instance selected by label',
      'config instance selected by percent',
      'config gray widened onto an instance',
    ]);
  }

  check(seen: Observation): void {
    const values = new Map(itemKeys.map((key) => [key, seen.get(key)]));
    this.#ledger.at(seen.sequence, (head) => {
      this.#world.counts.add('config release checked');
      this.#checkItems(seen, values);
      this.#checkSelection(seen, head);
    });
  }

  #checkItems({ who, version }: Observation, values: ReadonlyMap<string, unknown>): void {
    const foreign = plainKeys.filter((key) => values.get(key) !== this.#ledger.item(version, key));
    if (values.get('password') !== passwordOf(values.get('user'))) foreign.push('password');
    if (foreign.length > 0)
      this.#world.report(`config mixed: ${who} has release ${version} with ${foreign.join(', ')} of another one`);
  }

  #checkSelection(seen: Observation, head: StoredHead): void {
    const { who, instance, version, sequence } = seen;
    for (const { id, release, rules } of head.grays) {
      const inside = release.version === version;
      if (rules.some(({ labels }) => labels?.zone === instance.labels.zone)) {
        if (inside) this.#world.counts.add('config instance selected by label');
        else this.#world.report(`config gray: ${who} has the label of gray ${id} at ${sequence}, but not its release`);
        return;
      }
      this.#checkBucket(seen, id, Math.max(...rules.map(({ percent = 0 }) => percent)), inside);
      if (inside) return;
    }
    if (version !== head.current?.version)
      this.#world.report(`config order: ${who} has release ${version}, which is not in use at change ${sequence}`);
  }

  /**
   * An instance that a gray selects at some percentage is selected at every higher one, in every process. The check
   * compares percentages and not times, because concurrent editors may also lower one.
   */
  #checkBucket({ who, instance: { instanceId } }: Observation, gray: string, percent: number, inside: boolean): void {
    const key = `${gray} ${instanceId}`;
    const bounds = this.#bounds.get(key) ?? { highestOutside: 0, lowestInside: 100 };
    this.#bounds.set(key, bounds);
    if (inside) {
      this.#world.counts.add('config instance selected by percent');
      if (bounds.highestOutside > 0 && percent < bounds.lowestInside)
        this.#world.counts.add('config gray widened onto an instance');
      bounds.lowestInside = Math.min(bounds.lowestInside, percent);
    } else bounds.highestOutside = Math.max(bounds.highestOutside, percent);
    const { highestOutside, lowestInside } = bounds;
    if (highestOutside >= lowestInside)
      this.#world.report(
        `config gray: ${who} is in gray ${gray} at ${lowestInside} % and outside it at ${highestOutside} %`,
      );
  }
}
