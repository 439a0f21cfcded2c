import path from 'node:path';
import { fileURLToPath } from 'node:url';
import type { EngineProgram } from './engine-program.js';

/**
 * The worker's file in the installed package. Node.js loads this module, and bundlers load `as-text.ts` (`imports` in
 * package.json). The path also leads from the sources to the last build, because a worker cannot run TypeScript.
 */
export function engineProgram(): EngineProgram {
  // A bundler that produces CommonJS leaves `import.meta` empty.
  const { url } = import.meta as { readonly url?: string };
  return { file: path.join(url === undefined ? __filename : fileURLToPath(url), '../../../../dist/engine-worker.js') };
}
