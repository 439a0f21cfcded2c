import fs from 'node:fs';
import path from 'node:path';
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import type { Network } from './network/network.js';

/** What the run was asked to do. */
export interface ChaosArguments {
  readonly seconds: number;
  readonly seed: number;
  /** Processes, each with a peer. */
  readonly peers: number;
  /** Processes without one. */
  readonly clients: number;
  /** Undefined: namespaces where they work. */
  readonly network: Network['kind'] | undefined;
  /** The file for the history. */
  readonly out: string | undefined;
  /** Whether members run their engine in a worker thread. */
  readonly thread: boolean;
  readonly help: boolean;
}

/** Shown for `--help` and after a mistake. */
export const usage = `usage: npm run chaos -- [--minutes N | --seconds N] [--peers N] [--clients N]
                             [--seed N] [--network namespaces|loopback] [--thread] [--out FILE]

  --minutes N, --seconds N  for how long there are faults; default 60 seconds
  --peers N                 processes with a replica, 3 to 9; default 5
  --clients N               processes without one, 0 to 50; default 10
  --seed N                  repeats the choices of a run: which faults, whom, when; not what becomes of them
  --network KIND            namespaces: a network for each process, with faults of its own; needs Linux, root and ip;
                            loopback: one for all, without; default: namespaces where they work
  --thread                  members run their engine in a worker thread
  --out FILE                writes the history there, a line of JSON for each operation
  --help                    this text`;

const secondsMin = 5;
/** The history is judged in memory. */
const secondsMax = 3_600;
const peersMin = 3;
const peersMax = 9;
const clientsMax = 50;

/** @throws Error that says what is wrong with an argument */
export function readArguments(args: readonly string[]): ChaosArguments {
  const string = { type: 'string' } as const;
  const { values } = parseArgs({
    args: [...args],
    options: {
      minutes: string,
      seconds: string,
      seed: string,
      peers: string,
      clients: string,
      network: string,
      out: string,
      thread: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  const { minutes, seconds, out } = values;
  if (minutes !== undefined && seconds !== undefined) throw new Error('--minutes and --seconds do not go together');
  const [name, text, unit] = minutes === undefined ? ['seconds', seconds ?? '60', 1] : ['minutes', minutes, 60];
  const wanted = text.trim() === '' ? NaN : Number(text) * unit;
  if (!(wanted >= secondsMin && wanted <= secondsMax))
    throw new Error(`--${name} must be from ${secondsMin} seconds to ${secondsMax / 60} minutes, not '${text}'`);
  return {
    seconds: wanted,
    seed: whole('seed', values.seed, 1, 2 ** 31 - 1) ?? randomInt(1, 2 ** 31),
    peers: whole('peers', values.peers, peersMin, peersMax) ?? 5,
    clients: whole('clients', values.clients, 0, clientsMax) ?? 10,
    network: networkOf(values.network),
    out: out === undefined ? undefined : writable(out),
    thread: values.thread ?? false,
    help: values.help ?? false,
  };
}

function whole(name: string, text: string | undefined, least: number, most: number): number | undefined {
  if (text === undefined) return undefined;
  const value = Number(text);
  if (text.trim() !== '' && Number.isInteger(value) && value >= least && value <= most) return value;
  throw new Error(`--${name} must be a whole number from ${least} to ${most}, not '${text}'`);
}

function networkOf(text: string | undefined): Network['kind'] | undefined {
  if (text === undefined || text === 'namespaces' || text === 'loopback') return text;
  throw new Error(`--network must be namespaces or loopback, not '${text}'`);
}

/** Looked at before, not when the run is over. */
function writable(text: string): string {
  const file = path.resolve(text);
  const there = fs.statSync(file, { throwIfNoEntry: false });
  if (text === '' || there?.isDirectory() === true) throw new Error(`--out must be a file, not '${text}'`);
  try {
    fs.accessSync(there === undefined ? path.dirname(file) : file, fs.constants.W_OK);
  } catch (error) {
    throw new Error(`--out ${text} cannot be written: ${String(error)}`, { cause: error });
  }
  return file;
}
