import fs from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { costFlags, costOptionsOf, type CostOptions } from './costs/options.js';
import type { Delays } from './delays/delays.js';
import type { Suite } from './suite.js';
import type { Target } from './systems/target.js';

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
  readonly jobs: number | undefined;
  readonly costs: CostOptions;
  readonly against: string | undefined;
  readonly seconds: number | undefined;
  readonly delays: Partial<Delays>;
  readonly target: Target | undefined;
  /** The file for the report. */
  readonly html: string | undefined;
  /** The file for the figures. */
  readonly json: string | undefined;
  /** The folder for data. */
  readonly data: string | undefined;
}

const repeatMax = 100;
const jobsMax = 100_000;
/** A week. */
const minutesMax = 7 * 24 * 60;
/** A round of `cluster`, `network`, `app` or `channels` already repeats each row until it is stable. */
const repeatDefaults: Readonly<Record<string, number>> = {
  overview: 1,
  cluster: 2,
  network: 2,
  app: 2,
  channels: 1,
  moleculer: 2,
};
const repeatDefault = { quick: 1, full: 3 };
const secondsMin = 0.1;
const secondsMax = 600;
/** Longer delays approach the election timeout. */
const delayMsMax = 200;
const clusterSuites = ['overview', 'cluster', 'network'];
const recipeSuites = ['cache', 'limiter', 'topic', 'adapters'];
const suitesInTurns = [...clusterSuites, ...recipeSuites, 'compare'];
const suitesAgainst = [...suitesInTurns, 'queue', 'costs'];
/** The suites that accept each of these options. */
const suitesOf = {
  urls: ['overview', 'cluster'],
  seconds: [...suitesInTurns, 'app', 'channels', 'moleculer'],
  'rtt-ms': clusterSuites,
  'sync-ms': clusterSuites,
};

const flags = {
  quick: { type: 'boolean', default: false },
  repeat: { type: 'string' },
  systems: { type: 'string' },
  cases: { type: 'string' },
  clients: { type: 'string' },
  minutes: { type: 'string' },
  jobs: { type: 'string' },
  against: { type: 'string' },
  json: { type: 'string' },
  html: { type: 'string' },
  data: { type: 'string' },
  seconds: { type: 'string' },
  'rtt-ms': { type: 'string' },
  'sync-ms': { type: 'string' },
  urls: { type: 'string' },
  cluster: { type: 'string' },
  name: { type: 'string' },
  prefix: { type: 'string' },
  insecure: { type: 'boolean' },
  ...costFlags,
} as const;

const list = (text: string | undefined): ReadonlySet<string> | undefined =>
  text === undefined ? undefined : new Set(text.split(','));

/** @throws Error that says what is wrong with the arguments */
export function readCommandLine(args: readonly string[]): CommandLine {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: flags,
  });
  const { quick, against, json, html, data } = values;
  const [named = 'overview', ...others] = positionals;
  if (others.length > 0) throw new Error('name one suite, or several with commas between');
  const suites = [...new Set(named.split(','))];
  if (against !== undefined && !suites.some((suite) => suitesAgainst.includes(suite))) {
    throw new Error(`--against applies only to the suites ${new Intl.ListFormat('en').format(suitesAgainst)}`);
  }
  for (const option of ['urls', 'seconds', 'rtt-ms', 'sync-ms'] as const) {
    if (values[option] !== undefined && !suites.every((suite) => suitesOf[option].includes(suite))) {
      throw new Error(`--${option} applies only to the suites ${new Intl.ListFormat('en').format(suitesOf[option])}`);
    }
  }
  const repeat = Number(values.repeat ?? (quick ? repeatDefault.quick : (repeatDefaults[named] ?? repeatDefault.full)));
  if (!Number.isInteger(repeat) || repeat < 1 || repeat > repeatMax) {
    throw new Error(`--repeat is a whole number from 1 to ${repeatMax}`);
  }
  const clients = values.clients?.split(',').map(Number);
  if (clients?.some((n) => !Number.isInteger(n) || n < 1) === true) {
    throw new Error('--clients are whole numbers from 1');
  }
  const cases = list(values.cases);
  const minutes = minutesOf(values.minutes, cases);
  const jobs = jobsOf(values.jobs, suites);
  const seconds = values.seconds === undefined ? undefined : Number(values.seconds);
  if (seconds !== undefined && !(seconds >= secondsMin && seconds <= secondsMax)) {
    throw new Error(`--seconds must be a number from ${secondsMin} to ${secondsMax}`);
  }
  const [systems, target] = [list(values.systems), targetOf(values)];
  if (target !== undefined && systems !== undefined) throw new Error('--systems cannot be combined with --urls');
  if (target !== undefined && against !== undefined) throw new Error('--against cannot be combined with --urls');
  const load = { clients, minutes, jobs, seconds, delays: delaysOf(values), costs: costOptionsOf(values, suites) };
  return { suites, quick, repeat, systems, cases, ...load, against, target, json, html, data };
}

function delaysOf(values: Partial<Record<'rtt-ms' | 'sync-ms' | 'urls', string>>): Partial<Delays> {
  const delays: { rttMs?: number; syncMs?: number } = {};
  for (const kind of ['rtt', 'sync'] as const) {
    const given = values[`${kind}-ms`];
    if (given === undefined) continue;
    if (values.urls !== undefined) throw new Error(`--${kind}-ms cannot be combined with --urls`);
    const ms = given === '' ? NaN : Number(given);
    if (!(ms >= 0 && ms <= delayMsMax)) throw new Error(`--${kind}-ms must be a number from 0 to ${delayMsMax}`);
    delays[`${kind}Ms`] = ms;
  }
  return delays;
}

type TargetFlags = Partial<Record<'urls' | 'cluster' | 'name' | 'prefix', string> & { insecure: boolean }>;

/** `COTERIE_URLS` is ignored on purpose: a variable left in the shell must not put load on a production cluster. */
function targetOf({ urls, cluster, name, prefix, insecure }: TargetFlags): Target | undefined {
  if (urls === undefined) {
    if ((cluster ?? name ?? prefix ?? insecure) === undefined) return undefined;
    throw new Error('--cluster, --name, --prefix and --insecure need --urls');
  }
  const id = cluster ?? process.env.COTERIE_CLUSTER ?? '';
  if (id === '') throw new Error('--urls needs the cluster id: pass --cluster, or set COTERIE_CLUSTER');
  return { urls: urls.split(',').map((url) => url.trim()), cluster: id, name, prefix, insecure, credentials: true };
}

function jobsOf(given: string | undefined, suites: readonly string[]): number | undefined {
  if (given === undefined) return undefined;
  if (!suites.includes('queue')) throw new Error('--jobs applies only to the suite queue');
  const jobs = Number(given);
  if (!Number.isInteger(jobs) || jobs < 1 || jobs > jobsMax) {
    throw new Error(`--jobs must be a whole number from 1 to ${jobsMax}`);
  }
  return jobs;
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
export function checkBefore({ cases, systems, json, html, data }: CommandLine, name: string, suite: Suite): void {
  checkNames(`the suite ${name}`, 'case', cases, suite.cases);
  checkNames(`the suite ${name}`, 'system', systems, suite.systems);
  if (json !== undefined) checkWritable('--json', json);
  if (html !== undefined) checkWritable('--html', html);
  if (json !== undefined && html !== undefined && path.resolve(json) === path.resolve(html)) {
    throw new Error('--json and --html name the same file');
  }
  if (data !== undefined && !(fs.existsSync(data) && fs.statSync(data).isDirectory())) {
    throw new Error(`--data must name an existing folder, not "${data}"`);
  }
}

function checkWritable(option: string, file: string): void {
  if (file === '' || file.endsWith(path.sep)) throw new Error(`${option} needs a file name`);
  try {
    const folder = path.dirname(file);
    if (!fs.statSync(folder).isDirectory()) throw new Error(`${folder} is no folder`);
    if (fs.statSync(file, { throwIfNoEntry: false })?.isDirectory() === true) throw new Error('it is a folder');
    fs.accessSync(fs.existsSync(file) ? file : folder, fs.constants.W_OK);
  } catch (error) {
    throw new Error(`${option} ${file} cannot be written: ${(error as Error).message}`, { cause: error });
  }
}

function checkNames(of: string, what: string, named: ReadonlySet<string> | undefined, known: readonly string[]): void {
  const unknown = [...(named ?? [])].filter((name) => !known.includes(name));
  if (unknown.length === 0) return;
  const choice = known.length === 0 ? `it has no ${what}s to choose` : `it has ${known.join(', ')}`;
  throw new Error(`${of} has no ${what} "${unknown.join('", "')}": ${choice}`);
}
