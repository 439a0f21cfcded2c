import { createRequire } from 'node:module';
import type * as Msgpackr from 'msgpackr';
import type * as Ws from 'ws';

/*
 * The libraries of this package, loaded when they are first used: a program that imports coterie and opens no socket,
 * or ends at once, does not pay for them. Node takes this file, bundlers `bundled.ts` (`imports` of the package.json).
 */
const { url } = import.meta as { readonly url?: string };
// A bundler without the `module` condition also uses this file, and converts it to CommonJS without `import.meta.url`.
const require = createRequire(url ?? __filename);

// Cached, because Jest refuses `require` once a test file has ended.
const loaded: { ws?: typeof Ws; msgpackr?: typeof Msgpackr } = {};

export const ws = (): typeof Ws => (loaded.ws ??= require('ws') as typeof Ws);
// The build without the native addon. It is as fast for these messages, and loads in half the time.
export const msgpackr = (): typeof Msgpackr =>
  (loaded.msgpackr ??= require('msgpackr/index-no-eval') as typeof Msgpackr);

/** Never called. Next.js copies a library into its standalone output only if it is required in this form. */
export const traced = (): unknown[] => [
  createRequire(import.meta.url)('ws'),
  createRequire(import.meta.url)('msgpackr/index-no-eval'),
];
