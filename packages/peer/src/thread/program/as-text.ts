import path from 'node:path';
import type { EngineProgram } from './engine-program.js';
import { engineText } from './engine-text.js';

/** The worker's program for an application's bundle, which has no second file. See `as-file.ts`. */
export function engineProgram(): EngineProgram {
  try {
    // In a CommonJS bundle, `import.meta.url` is missing, or is the module's place at build time.
    if (path.isAbsolute(__filename)) return { text: engineText, base: __filename };
  } catch {
    // An ES module. `typeof __filename` cannot tell, because webpack replaces it with 'string'.
  }
  return { text: engineText, base: import.meta.url };
}
