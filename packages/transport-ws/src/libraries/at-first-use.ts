import { createRequire } from 'node:module';
import type * as Msgpackr from 'msgpackr';
import type * as Ws from 'ws';

/*
 * The libraries of this package, loaded when they are first used: a program that imports coterie and opens no socket,
 * or ends at once, does not pay for them. Node takes this file, bundlers `bundled.ts` (`imports` of the package.json).
 */
const { url } = import.meta as { readonly url?: string };
// A bundler that does not ask for `module` takes this file all the same, and makes CommonJS of it without a URL.
const require = createRequire(url ?? __filename);

// Cached, because Jest refuses `require` once a test file has ended.
const loaded: { ws?: typeof Ws; msgpackr?: typeof Msgpackr } = {};

export const ws = (): typeof Ws => (loaded.ws ??= require('ws') as typeof Ws);
// Its build without a native part: as fast for what is packed here, and loaded in half the time.
export const msgpackr = (): typeof Msgpackr =>
  (loaded.msgpackr ??= require('msgpackr/index-no-eval') as typeof Msgpackr);

/** Never called. Next.js copies a library into its standalone output only if it is required in this form. */
export const traced = (): unknown[] => [
  createRequire(import.meta.url)('ws'),
  createRequire(import.meta.url)('msgpackr/index-no-eval'),
];
