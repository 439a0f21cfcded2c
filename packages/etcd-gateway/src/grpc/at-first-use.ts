import { createRequire } from 'node:module';
import type Protobuf from 'protobufjs';

// Node loads the library with the first gateway. Bundlers use `bundled.ts` instead: see `imports` in package.json.
const load = createRequire((import.meta as { readonly url?: string }).url ?? __filename);

// Cached, because Jest refuses `require` once a test file has ended.
let loaded: typeof Protobuf | undefined;

export const protobuf = (): typeof Protobuf => (loaded ??= load('protobufjs') as typeof Protobuf);

/** Never called. Next.js copies a library into its standalone output only if it is required in this form. */
export const traced = (): unknown[] => [createRequire(import.meta.url)('protobufjs')];
