import type { Difference } from './differences.js';

/** The releases that the current build is compared with. After a release, keep only that one, and empty the table. */
export const baselines: readonly string[] = ['0.4.0', '0.5.0'];

interface Intended {
  /** From the line of the changelog that announces it. */
  readonly changelog: string;
  readonly releases: readonly string[];
  readonly cell: RegExp;
  readonly what: RegExp;
  /** The new fact, or the limit of the new cost. */
  readonly now: string | RegExp | number;
}

export function explains({ cell, what, now }: Intended, difference: Difference): boolean {
  if (!cell.test(difference.cell) || !what.test(difference.what)) return false;
  if (typeof difference.now === 'number') return typeof now === 'number' && difference.now <= now;
  return now instanceof RegExp ? now.test(difference.now) : difference.now === now;
}

type Row = [Intended['releases'], Intended['cell'], Intended['what'], Intended['now']];

const [v040, v050, both] = [['0.4.0'], ['0.5.0'], baselines];
const hooksInOrder = /newer hook ends; (work ends; )?older hook starts; older hook ends; oldest hook; closed$/;
const counted = (from: number) =>
  Array.from({ length: 100 }, (_, at) => `{changed: true, revision: number, value: '${from + at}'}`).join('; ');
const closingUpdates = /^update: one key \/ (one closes|all close) \/ 100/;
const closingRecipes = /^create(Locks|Elections|Singletons|Barriers: a double|Ids|Cache).* (one closes|all close) \//;
const closingRegistry = /^createRegistry \/ (one closes|all close) \//;
const closingSingletons = /^createSingletons \/ all close \//;

const table: Readonly<Record<string, readonly Row[]>> = {
  // 0.6.0
  'A read whose request was lost is served by the next answer': [
    // It returns before the second run.
    [
      both,
      /^createCron: short runs \/ gap/,
      /^callers$/,
      /^\[{by: 'a', id: 'a@[^']*:01.000Z', ok: true[^}]*}\]( ×100)?$/,
    ],
    [both, /^CoterieModule \/ gap/, /^callers$/, /^{coterie: {status: 'up'}}( ×100)?$/],
  ],
  'on each of three voters, instead of two or three': [
    // Two processes race for the key, so each gets other turns.
    [v050, /^update: one key \/ all close \/ 100/, /^(callers|\w+ hook of b)$/, /^({changed: true[^}]*}(; |$))+$/],
  ],
  'Once your function has started, an error has the outcome `unknown` instead of `not-applied`': [
    [both, /^createLocks: a long holder \/ outage/, /^end of run in a$/, 'ERR_LOCK_LOST/unknown'],
    [both, /^createLocks: mutexes/, /own.run\(\(\) => own.run/, 'rejects ERR_DEADLOCK/unknown'],
    [both, /^createRegistry: calls/, /service.call\(\(\) => sleep/, 'rejects ERR_TIMEOUT/unknown'],
  ],
  "A leader's function that throws while its handle closes is logged, and `runWhileLeader` resolves.": [
    [v040, /^createElections: a leader throws/, /^end of runWhileLeader/, 'undefined'],
  ],
  'Without a quorum, `onClose` hooks run one at a time.': [
    [both, /^(createCron: a long|createRegistry|CoterieModule).* without a quorum/, /^order in/, hooksInOrder],
    [v050, /^create(Elections|Singletons) .* without a quorum/, /^order in a/, hooksInOrder],
    [v040, /^create(Topics|Adapter).* (without a quorum|in an outage)/, /^order in/, hooksInOrder],
  ],
  'A hook can call a singleton while its other candidates close too.': [
    [v050, closingSingletons, /^order in/, hooksInOrder],
    [v050, closingSingletons, /^(older hook of a|newer hook of b)$/, /^'(oa|nb) from b'$/],
    [v050, closingSingletons, /^keys left$/, ''],
  ],
  'If none is left, the call fails after about a second.': [
    [both, closingSingletons, /^older hook of b$/, 'rejects ERR_CLOSED/unknown'],
    [both, closingSingletons, /^older hook of b: ms$/, 1_300],
    [v040, closingSingletons, /^close: ms$/, 1_800],
  ],
  "A cron job's `close()` waits at most a second for the store.": [
    [v040, /^createCron: short runs \/ recipes close/, /^a closes a recipe: ms$/, 1_000],
    // So the handle closes earlier: before its session has expired, its calls have timed out, or `b` has lost its run.
    [both, /^(createCron|CoterieModule).* recipes close/, /^close: ms$/, 2_600],
    [v040, /^createCron: a long run \/ recipes close/, /^callers$/, /^rejects ERR_CLOSED( ×100)?$/],
    [both, /^CoterieModule \/ recipes close/, /^(order|signal) in b$/, /^(work starts|nothing)$/],
  ],
  'A second `close()` waits for a run that closed its own job.': [
    [v050, /^createCron: a run closes its job/, /^order in a$/, 'run ends; closed'],
  ],
  '`registration.drain()` works in a hook that is older than the registration.': [
    [both, closingRegistry, /^older hook of .$/, 'undefined'],
    [both, closingRegistry, /^older hook of .: ms$/, 100],
    [both, closingRegistry, /^older hook of .: (writes|commits)$/, 3],
  ],
  'In an outage, an `update` that waited for another could take twice the request timeout.': [
    [v050, /^update: (one key|no change) \/ outage \/ 100/, /^callers$/, 'rejects ERR_NO_LEADER/not-applied ×100'],
    [v050, /^update: one key \/ outage \/ 100/, /^state of . after the change$/, /value: '2'/],
    [v050, /^update: one key \/ outage \/ 100/, /^(last call of a|state of . at the end)$/, /value: '3'/],
  ],
  '`iterate` accepts `limit: null` again': [[v050, /^kv: reads/, /limit: null/, '4']],
  '`semaphore.observe()` showed holders that were gone': [
    [v050, /^createLocks: a semaphore \/ gap/, /^observer of a/, '{held: 2, limit: 24, waiting: 0}'],
  ],
  "A cron job's `runs()` and an unstorage watch missed the changes just after a disconnect and a compaction.": [
    [v050, /^createCron: short runs \/ gap/, /^runs of a after the change$/, /^{[^;]*:02.000Z', ok: true[^;]*}$/],
    [both, /^coterieDriver \/ gap/, /^watch of a after the change$/, /^'update n0'((; 'update n\d+'){99})?$/],
  ],

  // 0.5.0
  '`iterate` honors `limit`.': [[v040, /^kv: reads/, /iterate\(all, { limit: 1 }/, '1']],
  'A handle [closes in phases]': [
    // Sessions and caches outlast the hooks, whose calls fail at no cost in that release.
    [v040, closingRecipes, /^older hook of .$/, /^(?!rejects|throws|pending|nothing)/],
    [v040, closingRecipes, /^older hook of .: ms$/, 30],
    [v040, closingRecipes, /^older hook of .: (reads|writes|commits)$/, 6],
    // A closing candidate starts no work.
    [v040, /^createElections \/ all close \//, /^order in b$/, hooksInOrder],
    [v040, /^createElections \/ all close \//, /^signal in b$/, 'nothing'],
  ],
  'The calls of an `async` configuration listener take turns': [
    [v040, /^createConfig: slow listeners/, /^applied of a/, '1; 2; 3'],
    [v040, /^createConfig: slow listeners/, /^release [23] of a/, 10_200],
  ],
  'so do the `update` calls of one key in one process': [
    [v040, /^update: one key \/ (no fault|one closes) \/ 100/, /^callers$/, counted(2)],
    [v040, /^update: one key \/ gap \/ 100/, /^callers$/, counted(3)],
    // A hook's update waits for the callers, so all of them finish. In that release, most get ERR_CLOSED.
    [v040, closingUpdates, /^(callers|\w+ hook of .|last call of b)$/, /^({changed: true[^}]*}(; |$))+$/],
    [v040, closingUpdates, /^state of b after the close$/, /value: '103'/],
    [v040, closingUpdates, /^(callers|newer hook of a|close|whole cell): commits$/, 115],
    [v040, closingUpdates, /^(callers|newer hook of a|close|whole cell): ms$/, 3_000],
    // Each waiter's read comes later.
    [v040, /^update: (one key|no change) .*(without a quorum|in an outage) \/ 100/, /^close: reads$/, 99],
  ],
  '`clear()` and `iterator()` without a namespace skip keys that contain `::`.': [
    [v040, /^KeyvCoterie \/ no fault \/ 100/, /^change: writes$/, 20],
  ],
  'A Keyv `set` that is too large deletes the old value': [
    [v040, /^KeyvCoterie \/ tour/, /get\('many:1'/, 'undefined'],
  ],
  'Closing a registration or a singleton could hang without a cluster.': [
    [v040, /^createRegistry \/ recipes close/, /^a closes a recipe$/, 'undefined ×3'],
    [v040, /^createRegistry \/ recipes close/, /^close: ms$/, 2_600],
  ],
  'An unstorage watch ended at its first error.': [
    [v040, /^coterieDriver \/ gap/, /^watch of a at the end$/, "'update last'"],
  ],
};

export const intended: readonly Intended[] = Object.entries(table).flatMap(([changelog, rows]) =>
  rows.map(([releases, cell, what, now]) => ({ changelog, releases, cell, what, now })),
);
