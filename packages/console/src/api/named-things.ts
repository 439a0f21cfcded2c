import { prefixRange, type BinaryKey } from '@coterie/kv/commands';
import { escaped, unescaped } from '@coterie/recipes/layout';
import type { User } from '../access/user.js';
import { limits } from '../limits.js';
import type { Page, Reads } from '../protocol.js';
import { binaryOf, parseKey, utf8Of } from './bytes-as-text.js';
import type { Input } from './call.js';
import { childrenOf, pageOf } from './listing.js';

/** A lock, job, service or other thing whose keys are in one folder of a recipe's area. */
export interface Named {
  readonly name: string;
  readonly area: string;
  /** The prefix of its keys. */
  readonly key: BinaryKey;
}

/**
 * One page of the things in some areas whose names start with the filter.
 *
 * @param areas in key order
 * @param rowOf returns undefined to omit a thing
 */
export async function pageOfNamed<R>(
  user: User,
  input: Input<Reads['locks'][0]>,
  areas: readonly string[],
  rowOf: (thing: Named) => Promise<R | undefined>,
): Promise<Page<R>> {
  const [scope, filter] = [input.text('scope'), escaped(input.text('filter'))];
  const from = parseKey('from', input.text('from'));
  const prefixOf = (area: string): BinaryKey => binaryOf(scope + area + filter);
  const isVisible = (area: string): boolean =>
    user.may('read', prefixRange(prefixOf(area))) ||
    user.prefixes.some((each) => binaryOf(each).startsWith(prefixOf(area)));
  // If no area is visible, reading one reports the missing role.
  const visible = areas.some(isVisible) ? areas.filter(isVisible) : areas;
  const found: Named[] = [];
  for (const area of visible) {
    const count = limits.pageGroups + 1 - found.length;
    for (const { key } of await childrenOf(user, prefixOf(area), from, count))
      found.push({ key, area, name: utf8Of(key).slice(scope.length + area.length) });
  }
  const { items, next } = pageOf(found, limits.pageGroups);
  const rows: R[] = [];
  for (const thing of items) {
    const name = unescaped(thing.name.slice(0, -1));
    // Other keys in the area, such as the participants of a job, are not things of their own.
    const isThing = name !== '' && `${escaped(name)}/` === thing.name && user.may('read', prefixRange(thing.key));
    const row = isThing ? await rowOf({ ...thing, name }) : undefined;
    if (row !== undefined) rows.push(row);
  }
  return { items: rows, next };
}
