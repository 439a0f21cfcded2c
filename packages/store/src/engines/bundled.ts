import type * as ClassicLevel from 'classic-level';
import * as SortedBtree from 'sorted-btree';

/*
 * Imports the libraries behind the ordered stores in a form that bundlers detect. Those that `at-first-use.ts` loads at
 * run time would be missing from a bundle.
 */
export const sortedBtree = (): typeof SortedBtree => SortedBtree;
export const classicLevel = (): Promise<typeof ClassicLevel> => import('classic-level');
