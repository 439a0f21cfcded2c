import type { Difference } from './differences.js';

/** The releases that the current build is compared with. Drop an old one together with its rows. */
export const baselines: readonly string[] = ['0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0'];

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

const v040 = ['0.4.0'];
const v050 = ['0.5.0'];
const v060 = ['0.6.0'];
const before060 = [...v040, ...v050];
const before070 = [...before060, ...v060];
const from050To080 = [...v050, ...v060, '0.7.0', '0.8.0'];
const before090 = [...v040, ...from050To080];
const except050 = [...v040, ...v060];
const keysAtHook = /^keys at the hook$/;
const leadersInOrder = /(; work ends; hook \d){8}(; older hook starts; older hook ends; oldest hook; closed)?$/;
const hooksInOrder = /newer hook ends; (work ends; )?older hook starts; older hook ends; oldest hook; closed$/;
const counted = (from: number) =>
  Array.from({ length: 100 }, (_, at) => `{changed: true, revision: number, value: '${from + at}'}`).join('; ');
const closingUpdates = /^update: one key \/ (one closes|all close) \/ 100/;
const closingRecipes = /^create(Locks|Elections|Singletons|Barriers: a double|Ids|Cache).* (one closes|all close) \//;
const closingRegistry = /^createRegistry \/ (one closes|all close) \//;
const leadersWithoutQuorum = /^onClose: hooks between leaders .*(without a quorum|in an outage)/;
const closingSingletons = /^createSingletons \/ all close \//;

const table: Readonly<Record<string, readonly Row[]>> = {
  // 0.9.0
  'An unanswered lease renewal is repeated after a tenth of the TTL instead of a third': [
    [before090, /^createLocks: a semaphore \/ recipes close in an outage/, /^a closes a recipe: writes$/, 13],
    [before090, /^createCron: a long run \/ recipes close in an outage/, /^close: writes$/, 8],
    [from050To080, /^createCron: a long run \/ recipes close in an outage/, /^callers: writes$/, 13],
    [from050To080, /^createCron: short runs \/ recipes close in an outage/, /^close: writes$/, 8],
    [v040, /^createCron: short runs \/ recipes close in an outage/, /^a closes a recipe: writes$/, 5],
    [v040, /^createCron: a long run \/ (one closes|all close) without a quorum/, /^(callers|close): writes$/, 8],
    [before060, /^CoterieModule \/ recipes close in an outage/, /^close: writes$/, 4],
  ],

  // 0.7.0
  'Hooks wait until finished jobs, cron runs and releases are recorded.': [
    [before070, /^onClose: the end of a mutex/, keysAtHook, ''],
    [v060, /^onClose: the end of a (leader|singleton|job|request)/, keysAtHook, ''],
    [v040, /^onClose: the end of a (leader|singleton|job, behind)/, keysAtHook, ''],
    [except050, /^onClose: the end of a cron run/, keysAtHook, '~recipes/cron-runs/j/#:#:#.#; ~recipes/cron/j/state'],
    // Only the entries of `b` are left.
    [before070, /^createLocks: a long holder/, keysAtHook, 'n; ~recipes/mutex/m/#.# (expires)'],
    [except050, /^create(Elections|Singletons) /, keysAtHook, /^\S+ \(expires\)$/],
    [except050, /^(createCron: a long|CoterieModule)/, keysAtHook, /^~recipes\/cron-runs\/a\S+ \S+a\/state; \S+b%/],
  ],
  'After 10 s, its waiting calls merge into one with the newest value.': [
    [before070, /^createConfig: slow listeners/, /^release 2 of a/, 'nothing'],
    [except050, /^createConfig: an overdue/, /^last value/, '4'],
    [except050, /^createConfig: an overdue/, /^each old value/, 'true'],
  ],
  'A `CoterieError` keeps its stack': [[v060, /^errors: /, /^same stack/, 'true']],

  // 0.6.0
  'A read whose request was lost is served by the next answer': [
    // It returns before the second run.
    [
      before060,
      /^createCron: short runs \/ gap/,
      /^callers$/,
      /^\[{by: 'a', id: 'a@[^']*:01.000Z', ok: true[^}]*}\]( ×100)?$/,
    ],
    [before060, /^CoterieModule \/ gap/, /^callers$/, /^{coterie: {status: 'up'}}( ×100)?$/],
  ],
  'on each of three voters, instead of two or three': [
    // Two processes race for the key, so each gets other turns.
    [v050, /^update: one key \/ all close \/ 100/, /^(callers|\w+ hook of b)$/, /^({changed: true[^}]*}(; |$))+$/],
  ],
  'Once your function has started, an error has the outcome `unknown` instead of `not-applied`': [
    [before060, /^createLocks: a long holder \/ outage/, /^end of run in a$/, 'ERR_LOCK_LOST/unknown'],
    [before060, /^createLocks: mutexes/, /own.run\(\(\) => own.run/, 'rejects ERR_DEADLOCK/unknown'],
    [before060, /^createRegistry: calls/, /service.call\(\(\) => sleep/, 'rejects ERR_TIMEOUT/unknown'],
  ],
  "A leader's function that throws while its handle closes is logged, and `runWhileLeader` resolves.": [
    [v040, /^createElections: a leader throws/, /^end of runWhileLeader/, 'undefined'],
  ],
  'Without a quorum, `onClose` hooks run one at a time.': [
    [before060, leadersWithoutQuorum, /^order in/, leadersInOrder],
    // Each leader gets as far as resigning.
    [v050, leadersWithoutQuorum, /^close: writes$/, 20],
    [before060, /^(createCron: a long|createRegistry|CoterieModule).* without a quorum/, /^order in/, hooksInOrder],
    [v050, /^create(Elections|Singletons) .* without a quorum/, /^order in a/, hooksInOrder],
    [v040, /^create(Topics|Adapter).* (without a quorum|in an outage)/, /^order in/, hooksInOrder],
  ],
  'A hook can call a singleton while its other candidates close too.': [
    [v050, closingSingletons, /^order in/, hooksInOrder],
    [v050, closingSingletons, /^(older hook of a|newer hook of b)$/, /^'(oa|nb) from b'$/],
    [v050, closingSingletons, /^keys left$/, ''],
  ],
  'If none is left, the call fails after about a second.': [
    [before060, closingSingletons, /^older hook of b$/, 'rejects ERR_CLOSED/unknown'],
    [before060, closingSingletons, /^older hook of b: ms$/, 1_300],
    [v040, closingSingletons, /^close: ms$/, 1_800],
  ],
  "A cron job's `close()` waits at most a second for the store.": [
    [v040, /^createCron: short runs \/ recipes close/, /^a closes a recipe: ms$/, 1_000],
    // So the handle closes earlier: before its session has expired, its calls have timed out, or `b` has lost its run.
    [before060, /^(createCron|CoterieModule).* recipes close/, /^close: ms$/, 2_600],
    [v040, /^createCron: a long run \/ recipes close/, /^callers$/, /^rejects ERR_CLOSED( ×100)?$/],
    [before060, /^CoterieModule \/ recipes close/, /^(order|signal) in b$/, /^(work starts|nothing)$/],
  ],
  'A second `close()` waits for a run that closed its own job.': [
    [v050, /^createCron: a run closes its job/, /^order in a$/, 'run ends; closed'],
  ],
  '`registration.drain()` works in a hook that is older than the registration.': [
    [before060, closingRegistry, /^older hook of .$/, 'undefined'],
    [before060, closingRegistry, /^older hook of .: ms$/, 100],
    [before060, closingRegistry, /^older hook of .: (writes|commits)$/, 3],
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
    [before060, /^coterieDriver \/ gap/, /^watch of a after the change$/, /^'update n0'((; 'update n\d+'){99})?$/],
  ],

  // 0.5.0
  '`iterate` honors `limit`.': [[v040, /^kv: reads/, /iterate\(all, { limit: 1 }/, '1']],
  'A handle [closes in phases]': [
    // Sessions and caches outlast the hooks, whose calls fail at no cost in that release.
    [v040, closingRecipes, /^older hook of .$/, /^(?!rejects|throws|pending|nothing)/],
    [v040, closingRecipes, /^older hook of .: ms$/, 30],
    [v040, closingRecipes, /^older hook of .: (reads|writes|commits)$/, 6],
    [v040, /^createRegistry /, keysAtHook, /^(\S+readers\/[ab] # # \(expires\); ){2}\S+\/b [^;]+; \S+extra-b [^;]+$/],
    [v040, /^createAdapter /, keysAtHook, 'socket.io/log/messages; socket.io/log/servers/# (expires) ×2'],
    // Locks are granted while a job finishes.
    [v040, /^onClose: the end of a job, beside/, /: (writes|commits)$/, 400],
    // Each leader ends before the hook that is older, so they resign one by one.
    [v040, /^onClose: hooks between leaders/, /^order in/, leadersInOrder],
    [v040, /^onClose: hooks between leaders/, /^close: commits$/, 20],
    [v040, /^onClose: hooks between leaders/, /^close: ms$/, 550],
    // A closing candidate starts no work.
    [v040, /^createElections \/ all close \//, /^order in b$/, hooksInOrder],
    [v040, /^createElections \/ all close \//, /^signal in b$/, 'nothing'],
  ],
  'The calls of an `async` configuration listener take turns': [
    [v040, /^createConfig: slow listeners/, /^applied of a/, '1; 2; 3'],
    [v040, /^createConfig: slow listeners/, /^release 3 of a/, 10_200],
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
