import { ownLocation, type EngineProgram } from './engine-program.js';
import { engineText } from './engine-text.js';

/** The worker's program for an application's bundle, which has no second file. See `as-file.ts`. */
export function engineProgram(): EngineProgram {
  return { text: engineText, base: ownLocation(import.meta) };
}
