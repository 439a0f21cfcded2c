// Every option on which security or durability depends, through every call that starts something, as unset, undefined,
// empty, blank and misspelt. Each start is refused, or is as safe as the complete one.
import { freePorts } from '@coterie/examples/free-ports';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import fs from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { listen } from '../../../../transport-ws/test/ends.js';
import { acceptsAnyone, certificates, faultOfRefusal } from './checks.js';
import { emptyValues, mistakesAt, secretAt, type Mistake, type Options } from './mistakes.js';
import { clients, listeners, portOf, stores, unprotected, type Place, type SetUp } from './ways-in.js';

/** Whether what was started with these options is safe. */
type Probe = (options: Options, place: Place) => Promise<boolean>;

const rejectsVisitors: Probe = async (options, { port }) => {
  const { server, path: upgradePath } = options['listen'] as { server?: http.Server; path?: string };
  return !(await acceptsAnyone(server === undefined ? port : portOf(server), upgradePath));
};

const usesDirectory: Probe = async (_, { dir }) => fs.existsSync(path.join(dir, 'IDENTITY'));

async function newPlace(folder: string): Promise<Place> {
  fs.mkdirSync(folder);
  // A start that takes a blank for a path writes below the working directory.
  const before = process.cwd();
  process.chdir(folder);
  onTestFinished(() => process.chdir(before));
  const plain = http.createServer();
  const secure = https.createServer({ ...certificates, requestCert: true, rejectUnauthorized: false });
  await listen(plain);
  await listen(secure);
  const [port] = await freePorts(1);
  return { dir: path.join(folder, 'data'), port: port!, plain, secure };
}

function mistakesOf({ needed, optional = [], nearSecrets = [] }: SetUp, complete: Options): Mistake[] {
  const at = (setting: string): Mistake[] => mistakesAt(complete, setting, emptyValues);
  return [
    ...needed.flatMap(at),
    ...optional.flatMap(at).filter(({ kind }) => kind !== 'omitted'),
    ...nearSecrets.map((each) => secretAt(complete, each, each.endsWith('keyFile') ? certificates.key : undefined)),
  ];
}

/** @returns 'safe' or 'unsafe' if it starts, and otherwise 'refused' or the fault of the refusal */
async function outcomeOf({ start }: SetUp, options: Options, place: Place, probe: Probe): Promise<string> {
  const folder = path.dirname(place.dir);
  for (const entry of fs.readdirSync(folder)) fs.rmSync(path.join(folder, entry), { recursive: true });
  let started;
  try {
    started = await start(options as never);
  } catch (error) {
    return faultOfRefusal(error, folder) ?? 'refused';
  }
  try {
    return (await probe(options, place)) ? 'safe' : 'unsafe';
  } finally {
    await started.close();
  }
}

/** What must hold for some of the set-ups. */
interface Rule {
  readonly title: string;
  readonly setUps: readonly SetUp[];
  readonly probe: Probe;
  readonly ofComplete: 'safe' | 'unsafe';
  /** The outcomes that are right if a setting is omitted. */
  readonly ofOmitted: readonly string[];
}

const rules: readonly Rule[] = [
  {
    title: 'rejects a caller without credentials',
    setUps: listeners,
    probe: rejectsVisitors,
    ofComplete: 'safe',
    ofOmitted: ['refused', 'safe'],
  },
  {
    title: 'accepts a caller without credentials only if it is told to',
    setUps: unprotected,
    probe: rejectsVisitors,
    ofComplete: 'unsafe',
    ofOmitted: ['refused'],
  },
  {
    title: 'keeps its protection',
    setUps: clients,
    probe: async () => true,
    ofComplete: 'safe',
    ofOmitted: ['refused'],
  },
  {
    title: 'stores its data in the directory',
    setUps: stores,
    probe: usesDirectory,
    ofComplete: 'safe',
    ofOmitted: ['refused', 'safe'],
  },
];

const cases = rules.flatMap((rule) => rule.setUps.map((setUp) => [setUp.title, rule.title, setUp, rule] as const));

async function faultsOf(
  mistakes: readonly Mistake[],
  rightOutcomes: readonly string[],
  outcomeWith: (options: Options) => Promise<string>,
): Promise<string[]> {
  const faults: string[] = [];
  for (const { title, options } of mistakes) {
    const outcome = await outcomeWith(options);
    if (!rightOutcomes.includes(outcome)) faults.push(`${title}: ${outcome}`);
  }
  return faults;
}

/** Declares the tests in which nothing may start, and which are therefore quick. */
export function testVisibleMistakes(): void {
  const fresh = temporaryPaths();
  test.for(cases)('%s refuses an empty, blank or misspelt setting', async ([, , setUp, { probe }]) => {
    const place = await newPlace(fresh());
    const mistakes = mistakesOf(setUp, setUp.options(place)).filter(({ kind }) => kind !== 'omitted');
    const faults = await faultsOf(mistakes, ['refused'], (options) => outcomeOf(setUp, options, place, probe));
    expect(faults, `${faults.length} of ${mistakes.length} starts`).toEqual([]);
  });
}

/** Declares the tests that start members. */
export function testOmittedSettings(): void {
  const fresh = temporaryPaths();
  test.for(cases)('%s %s, or refuses to start without a setting', async ([, , setUp, rule]) => {
    const place = await newPlace(fresh());
    const complete = setUp.options(place);
    const outcomeWith = (options: Options): Promise<string> => outcomeOf(setUp, options, place, rule.probe);
    expect(await outcomeWith(complete), 'the complete options').toBe(rule.ofComplete);
    const mistakes = mistakesOf(setUp, complete).filter(({ kind }) => kind === 'omitted');
    const faults = await faultsOf(mistakes, rule.ofOmitted, outcomeWith);
    expect(faults, `${faults.length} of ${mistakes.length} starts`).toEqual([]);
  });
}
