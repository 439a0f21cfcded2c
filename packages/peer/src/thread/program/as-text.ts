import path from 'node:path';
import type { EngineProgram } from './engine-program.js';
import { engineText } from './engine-text.js';

/** The worker's program for an application's bundle, which has no second file. See `as-file.ts`. */
export function engineProgram(): EngineProgram {
  // In a CommonJS bundle, `import.meta.url` is missing, or is the module's place at build time.
  const isCommonJs = typeof __filename === 'string' && path.isAbsolute(__filename);
  return { text: engineText, base: isCommonJs ? __filename : import.meta.url };
}
