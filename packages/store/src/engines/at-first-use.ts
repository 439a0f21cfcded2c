import { createRequire } from 'node:module';
import type * as ClassicLevel from 'classic-level';
import type * as SortedBtree from 'sorted-btree';

/*
 * Loads the libraries behind the ordered stores on first use, because a member needs only one of them. It uses
 * `require`: the first `import` of a CommonJS module costs a process 4 MB, since Node must parse it for export names.
 * Node resolves to this file, and bundlers to `bundled.ts` (see `imports` in package.json).
 */
const { url } = import.meta as { readonly url?: string };
// A bundler without the `module` condition also resolves to this file, and converts it to CommonJS without a URL.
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
