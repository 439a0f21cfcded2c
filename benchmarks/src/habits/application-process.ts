// An application with Node's and the library's defaults: a peer, or the host or a worker of a shared peer.
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import type * as Coterie from 'coterie';
import type { Call, Scene } from '../costs/calls.js';
import { obeyOrders } from '../groups/deployed-process.js';
import { atOnce } from '../growth/growth-case.js';
import { everydayCalls } from './calls.js';
import { findReorderings } from './write-pairs.js';

export interface ApplicationOptions {
  /** @see Build.dist */
  readonly dist: string;
  readonly isShared: boolean;
  readonly peer: Coterie.PeerOptions & Coterie.SharedPeerOptions;
}

/** Calls of one kind that start in one tick. */
export interface Round {
  readonly call: string;
  readonly count: number;
  /** The calls cycle through this many keys. */
  readonly keys: number;
  /** Rounds in one namespace share their handle, and continue the cycle. */
  readonly namespace: string;
  readonly habit?: 'new handles' | 'giving up';
}

/** How many calls ended with `right`, `wrong` or each error code. */
export type Outcomes = Record<string, number>;

const given = JSON.parse(process.argv[2]!) as ApplicationOptions;
const coterie = (await import(`${given.dist}index.js`)) as typeof Coterie;
const kv = await (given.isShared ? coterie.openSharedPeer(given.peer) : coterie.openPeer(given.peer));
const giveUpMs = 300;
const handles = new Map<string, Call>();
const warnings: string[] = [];
let started = 0;
let pending: Promise<Outcomes>;
let lock: Coterie.Lock;

process.on('warning', ({ message }) => warnings.push(message));

function sceneOf({ namespace, keys }: Pick<Round, 'namespace' | 'keys'>): Scene {
  const sessions = () => import(`${given.dist}express-session.js`);
  return { coterie, sessions, kv: kv.namespace(`${namespace}/`), keys, values: ['a value'] };
}

function givingUp(n: number): Coterie.CallOptions {
  if (n % 2 === 0) return { timeoutMs: giveUpMs };
  const request = new AbortController();
  setTimeout(() => request.abort(), giveUpMs);
  return { signal: request.signal };
}

const outcomeOfError = (error: unknown): string => (error as Partial<Coterie.CoterieError>).code ?? String(error);

async function run(round: Round): Promise<Outcomes> {
  const open = async (): Promise<Call> => everydayCalls[round.call]!.prepare(sceneOf(round));
  if (!handles.has(round.namespace)) handles.set(round.namespace, await open());
  const outcomes: Outcomes = {};
  await atOnce(round.count, async (n) => {
    const call = round.habit === 'new handles' ? await open() : handles.get(round.namespace)!;
    const outcome = await call
      .make(started++ % round.keys, round.habit === 'giving up' ? givingUp(n) : undefined)
      .then((result) => (call.succeeded?.(result) === false ? 'wrong' : 'right'), outcomeOfError);
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
  });
  return outcomes;
}

const outcomeOfGet = (opts?: Coterie.CallOptions): Promise<string> =>
  kv.get('unrelated', opts).then(() => 'right', outcomeOfError);

const orders = {
  ready: () => kv.ready({ timeoutMs: 60_000 }),
  reorderings: () => findReorderings(() => sceneOf({ namespace: String(started++), keys: 1 })),
  async seed(round: Round) {
    await everydayCalls[round.call]!.seed?.(sceneOf(round));
  },
  start: (round: Round) => void (pending = run(round)),
  async release(round: Round) {
    await everydayCalls[round.call]!.release?.(sceneOf(round));
  },
  outcomes: () => pending,
  /** Reads another key until the round ends or a read fails. */
  async readBeside() {
    let outcome = 'right';
    while (outcome === 'right' && !(await Promise.race([pending, sleep(100)]))) outcome = await outcomeOfGet();
    return outcome;
  },
  lags: async () => (await outcomeOfGet({ timeoutMs: giveUpMs })) !== 'right',
  catchUp: () => kv.put('unrelated', '', { timeoutMs: 60_000 }),
  lock: async () => void (lock = await coterie.createLocks<Coterie.Kv>(kv).mutex('held').acquire()),
  unlock: async () => !lock.signal.aborted && (await lock.release()),
  warnings: () => warnings,
  cpuUs: () => process.cpuUsage().user + process.cpuUsage().system,
  async heapBytes() {
    gc!();
    // Finalizers run between the two collections.
    await setImmediate();
    gc!();
    return process.memoryUsage().heapUsed;
  },
};

export type Orders = typeof orders;

obeyOrders(async ({ type, round }: { type: keyof Orders; round: Round }) => orders[type](round));
