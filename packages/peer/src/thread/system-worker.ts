import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { CoterieError, invalid } from '@coterie/errors';
// Not a dynamic import, for which a bundler would need a second file.
import { engineProgram } from '#engine-program';

/**
 * The application's flags that also apply to the worker: those that change how Coterie is resolved, or how it connects.
 * Preloads other than Yarn's stay out, and so do `--conditions`, which may select sources that need a loader. V8's
 * flags, such as `--max-old-space-size`, apply to the whole process anyway, and a worker refuses them.
 */
const inheritedFlag = /^--(tls-m(in|ax)-v1\.\d|preserve-symlinks|enable-source-maps|no-warnings)$/;
/** Under Yarn's Plug'n'Play, no package can be found without its hooks. */
const inheritedWithValue = /^(--dns-result-order=|(-r|--require|--(experimental-)?loader)=.*\.pnp\.)/;

/** Selects the worker's flags. */
export function workerFlags(given: readonly string[]): string[] {
  return given.flatMap((flag, at) => {
    const words = flag.includes('=') ? [flag] : given.slice(at, at + 2);
    return inheritedFlag.test(flag) ? [flag] : inheritedWithValue.test(words.join('=')) ? words : [];
  });
}

/** The error for a worker's program that is missing or does not load. */
export function workerFileError(problem: string, cause?: unknown): CoterieError {
  const remedy = "bundle 'coterie/engine-worker' as a file of its own and pass its path, or keep coterie external";
  return invalid('thread.workerFile', `must name the engine's worker file, but ${problem}: ${remedy}`, cause);
}

/**
 * Starts a worker that runs `engine-worker`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if its file does not exist, or Node.js refuses to start it
 */
export function startWorker(workerFile: string | URL | undefined): Worker {
  try {
    return newWorker(workerFile);
  } catch (error) {
    if (error instanceof CoterieError) throw error;
    if ((error as NodeJS.ErrnoException).code !== 'ERR_ACCESS_DENIED') throw workerFileError(String(error), error);
    throw invalid('thread', 'needs the permission to start a worker: run Node.js with --allow-worker', error);
  }
}

function newWorker(workerFile: string | URL | undefined): Worker {
  // The rest of the environment is kept, because `ws` and the resolver read it.
  const { NODE_OPTIONS = '', ...env } = process.env;
  // As Node.js reads it: quotes keep spaces, and a backslash escapes within them.
  const quoted = /"((?:\\.|[^"\\])*)"/g;
  const unquote = (word: string): string => word.replace(quoted, (_, text: string) => text.replace(/\\(.)/g, '$1'));
  const words = NODE_OPTIONS.match(new RegExp(`(?:${quoted.source}|\\S)+`, 'g')) ?? [];
  const execArgv = workerFlags([...words.map(unquote), ...process.execArgv]);
  const options: WorkerOptions = { name: 'coterie-engine', env, execArgv };
  const program = workerFile === undefined ? engineProgram() : { file: workerFile };
  if ('text' in program) return new Worker(program.text, { ...options, eval: true, workerData: program.base });
  const named = String(program.file);
  const file = named.startsWith('file:') ? fileURLToPath(named) : path.resolve(named);
  if (!fs.existsSync(file)) throw workerFileError(`${file} does not exist`);
  // For `new Worker` with a variable path, Turbopack traces the whole package, and fails on its declarations.
  return Reflect.construct(Worker, [file, options]);
}
