import { statSync } from 'node:fs';
import path from 'node:path';
import type { Environment } from './system-process.js';

/** The arguments of `spawn`. */
export interface Spawnable {
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Environment;
  readonly windowsVerbatimArguments?: boolean;
}

/** The longest line that cmd.exe accepts. */
const lineLengthMax = 8191;
/** Variables that a batch file has, although they are not in our environment. */
const alwaysSet = ['CD', 'CMDCMDLINE', 'COTERIE_COMMAND', 'DATE', 'ERRORLEVEL', 'RANDOM', 'TIME'];

/**
 * Prepares a command for Windows, where only cmd.exe can run a batch file, such as `npm.cmd`.
 *
 * The line travels in a variable. cmd.exe expands variables only once, so a `%` in an argument stays text. Quotes
 * protect all other special characters, also when the batch file passes its arguments on with `%*`. With `call` or
 * `%~1` in the batch file, `%`, `^` and a trailing backslash can change.
 *
 * @throws Error for arguments that would not arrive unchanged
 */
export function windowsCommand(file: string, args: readonly string[], env: Environment): Spawnable {
  const found = findProgram(file, env);
  if (found === undefined || !/\.(bat|cmd)$/i.test(found)) return { file, args, env };
  const line = [found, ...args].map(quoted).join(' ');
  if (/[\r\n]/.test(line)) throw new Error(`${found} is a batch file, whose arguments cannot contain a line break`);
  // A batch file that uses `call` or delayed expansion expands its arguments once more.
  for (const [, mark = '', name = ''] of line.toUpperCase().matchAll(/([%!])([^%!:]+)(?=(?::.*)?\1)/g)) {
    if (alwaysSet.includes(name) || variable(env, name) !== undefined)
      throw new Error(
        `${found} is a batch file, which could replace ${mark}${name}${mark} in an argument by that variable`,
      );
  }
  if (line.length > lineLengthMax)
    throw new Error(`${found} is a batch file, whose command line cannot exceed ${lineLengthMax} characters`);
  return {
    file: variable(env, 'COMSPEC') ?? 'cmd.exe',
    // No AutoRun commands, and no expansion of `!NAME!`.
    args: ['/d', '/v:off', '/s', '/c', '"%COTERIE_COMMAND%"'],
    env: { ...env, COTERIE_COMMAND: line },
    windowsVerbatimArguments: true,
  };
}

/** Searches as cmd.exe does: the working directory and then PATH, each with the extensions that can be started. */
function findProgram(file: string, env: Environment): string | undefined {
  const listed = (variable(env, 'PATH') ?? '').replaceAll('"', '').split(';');
  const folders = /[\\/]/.test(file) ? ['.'] : ['.', ...listed];
  const names = /\.(com|exe|bat|cmd)$/i.test(file)
    ? [file]
    : ['com', 'exe', 'bat', 'cmd'].map((end) => `${file}.${end}`);
  return folders.flatMap((folder) => names.map((name) => path.resolve(folder, name))).find(isFile);
}

function isFile(file: string): boolean {
  try {
    return statSync(file).isFile();
  } catch {
    return false;
  }
}

/** Names of variables ignore case on Windows, but not in a copy of the environment. */
function variable(env: Environment, upperCaseName: string): string | undefined {
  return Object.entries(env).find(([name]) => name.toUpperCase() === upperCaseName)?.[1];
}

/**
 * A quote is doubled, because after `\"` cmd.exe would treat the rest as unquoted. Backslashes before a quote are
 * doubled for the program's own parser. Plain words stay bare, because batch files compare them with `%1`.
 */
function quoted(text: string): string {
  if (/^[\w+\-./:@\\]+$/.test(text)) return text;
  return `"${text.replace(/(?<!\\)(\\+)(?="|$)/g, '$1$1').replaceAll('"', '""')}"`;
}
