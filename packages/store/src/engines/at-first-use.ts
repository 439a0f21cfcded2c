import { createRequire } from 'node:module';
import type * as ClassicLevel from 'classic-level';
import type * as SortedBtree from 'sorted-btree';

/*
 * The libraries that ordered stores are made of, loaded when the first one is opened: a member has one kind of them.
 * And by `require`: the first CommonJS module that is imported costs a process 4 MB, since Node has to look through its
 * text for names. Node takes this file, bundlers `bundled.ts` (`imports` of the package.json).
 */
const { url } = import.meta as { readonly url?: string };
// A bundler that does not ask for `module` takes this file all the same, and makes CommonJS of it without a URL.
const require = createRequire(url ?? __filename);

// Cached, because Jest refuses `require` once a test file has ended.
const loaded: { btree?: typeof SortedBtree; level?: typeof ClassicLevel } = {};

export const sortedBtree = (): typeof SortedBtree => (loaded.btree ??= require('sorted-btree') as typeof SortedBtree);
export const classicLevel = async (): Promise<typeof ClassicLevel> =>
  (loaded.level ??= require('classic-level') as typeof ClassicLevel);

/** Never called. Next.js copies a library into its standalone output only if it is required in this form. */
export const traced = (): unknown[] => [
  createRequire(import.meta.url)('sorted-btree'),
  createRequire(import.meta.url)('classic-level'),
];
