import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { ownLocation, type EngineProgram } from './engine-program.js';

/**
 * The worker's file in the installed package. Node.js loads this module, and bundlers load `as-text.ts` (`imports` in
 * package.json). The path also leads from the sources to the last build, because a worker cannot run TypeScript.
 */
export function engineProgram(): EngineProgram {
  const own = ownLocation(import.meta);
  return { file: path.join(own.startsWith('file:') ? fileURLToPath(own) : own, '../../../../dist/engine-worker.js') };
}
