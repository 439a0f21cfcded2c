import { realpathSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { environment } from './system-process.js';

/** Quotes text for a shell, if necessary. */
export function shellWord(text: string): string {
  if (/^[\w@%+=:,./-]+$/.test(text)) return text;
  // On Windows, a backslash before the closing quote would escape it.
  if (process.platform === 'win32') return `"${text.replace(/(?<!\\)\\+$/, '$&$&')}"`;
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}

/**
 * How to run this program from another terminal in the same directory, for commands that are printed as examples.
 *
 * @param script the path of this program
 */
export function invocation(script: string): string {
  // Yarn's Plug'n'Play keeps the script in an archive.
  if ('pnp' in process.versions) return 'yarn coterie';
  const isThis = (directory: string): boolean => realPath(join(directory, 'coterie')) === (realPath(script) ?? script);
  // npm adds its own directories to PATH only for the command that it runs.
  const path = (environment['PATH'] ?? '').split(delimiter).filter((each) => !each.includes('node_modules'));
  if (path.some(isThis)) return 'coterie';
  return isThis(join('node_modules', '.bin')) ? 'npx coterie' : `node ${shellWord(script)}`;
}

function realPath(path: string): string | undefined {
  try {
    return realpathSync(path);
  } catch {
    return undefined;
  }
}
