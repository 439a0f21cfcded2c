import fs from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import type { Suite } from './suite.js';

/** What the command line asks for, with its defaults. */
export interface CommandLine {
  /** Names of suites, which may be of none. */
  readonly suites: readonly string[];
  readonly quick: boolean;
  readonly repeat: number;
  readonly systems: ReadonlySet<string> | undefined;
  readonly cases: ReadonlySet<string> | undefined;
  readonly clients: readonly number[] | undefined;
  readonly minutes: number | undefined;
  readonly against: string | undefined;
  /** The file for the figures. */
  readonly json: string | undefined;
  /** The folder for data. */
  readonly data: string | undefined;
}

const repeatMax = 100;
/** A week. */
const minutesMax = 7 * 24 * 60;
const repeatDefault = { quick: 1, full: 3 };

const list = (text: string | undefined): ReadonlySet<string> | undefined =>
  text === undefined ? undefined : new Set(text.split(','));

/** @throws Error that says what is wrong with the arguments */
export function readCommandLine(args: readonly string[]): CommandLine {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      quick: { type: 'boolean', default: false },
      repeat: { type: 'string' },
      systems: { type: 'string' },
      cases: { type: 'string' },
      clients: { type: 'string' },
      minutes: { type: 'string' },
      against: { type: 'string' },
      json: { type: 'string' },
      data: { type: 'string' },
    },
  });
  const { quick, against, json, data } = values;
  const [named, ...others] = positionals;
  if (named === undefined || others.length > 0) throw new Error('name one suite, or several with commas between');
  const suites = [...new Set(named.split(','))];
  if (against !== undefined && !suites.includes('compare')) throw new Error('--against is for the suite compare only');
  const repeat = Number(values.repeat ?? (quick ? repeatDefault.quick : repeatDefault.full));
  if (!Number.isInteger(repeat) || repeat < 1 || repeat > repeatMax) {
    throw new Error(`--repeat is a whole number from 1 to ${repeatMax}`);
  }
  const clients = values.clients?.split(',').map(Number);
  if (clients?.some((n) => !Number.isInteger(n) || n < 1) === true) {
    throw new Error('--clients are whole numbers from 1');
  }
  const cases = list(values.cases);
  const minutes = minutesOf(values.minutes, cases);
  return { suites, quick, repeat, systems: list(values.systems), cases, clients, minutes, against, json, data };
}

function minutesOf(given: string | undefined, cases: ReadonlySet<string> | undefined): number | undefined {
  if (given === undefined) return undefined;
  const minutes = Number(given);
  if (!Number.isInteger(minutes) || minutes < 1 || minutes > minutesMax) {
    throw new Error(`--minutes is a whole number from 1 to ${minutesMax}`);
  }
  if (cases?.has('hour') !== true) throw new Error('--minutes is for the case hour only: name that one in --cases');
  return minutes;
}

/** @throws Error when a suite would measure nothing of what is named, or its figures could not be written at the end */
export function checkBefore({ cases, systems, json }: CommandLine, name: string, suite: Suite): void {
  checkNames(`the suite ${name}`, 'case', cases, suite.cases);
  checkNames(`the suite ${name}`, 'system', systems, suite.systems);
  if (json === undefined) return;
  try {
    const folder = path.dirname(json);
    if (!fs.statSync(folder).isDirectory()) throw new Error(`${folder} is no folder`);
    if (fs.statSync(json, { throwIfNoEntry: false })?.isDirectory() === true) throw new Error('it is a folder');
    fs.accessSync(fs.existsSync(json) ? json : folder, fs.constants.W_OK);
  } catch (error) {
    throw new Error(`--json ${json} cannot be written: ${(error as Error).message}`, { cause: error });
  }
}

function checkNames(of: string, what: string, named: ReadonlySet<string> | undefined, known: readonly string[]): void {
  const unknown = [...(named ?? [])].filter((name) => !known.includes(name));
  if (unknown.length === 0) return;
  const choice = known.length === 0 ? `it has no ${what}s to choose` : `it has ${known.join(', ')}`;
  throw new Error(`${of} has no ${what} "${unknown.join('", "')}": ${choice}`);
}
