import type { Entry } from '@coterie/kv';
import { keyAlone, prefixRange } from '@coterie/kv/commands';
import { createLocks } from '@coterie/recipes';
import { alone, areaOf, keyOf, limitOf, permits, placeOfJob } from '@coterie/recipes/layout';
import { queueStateOf, readersOrWriter, timesOf } from '@coterie/recipes/layout';
import type { JobState, RunRecord, Ticket } from '@coterie/recipes/layout';
import { monotonicNow, wallNow } from '@coterie/system';
import type { User } from '../access/user.js';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';
import type { Job, Page, Queue, QueuePlace, Reads } from '../protocol.js';
import { binaryOf } from './bytes-as-text.js';
import type { ActionRoutes, Call, Input, ReadRoutes } from './call.js';
import { leaseOf } from './leases.js';
import { fieldText, recordOf, Scanner } from './listing.js';
import { pageOfNamed, type Named } from './named-things.js';

const lockKinds = ['mutex', 'rw', 'semaphore'] as const;
const rules = { mutex: alone, rw: readersOrWriter, semaphore: permits, election: alone };

export const coordinationReads: Pick<ReadRoutes, 'locks' | 'elections' | 'jobs' | 'job'> = {
  locks: (input, call) => queues(call, input, lockKinds),
  elections: (input, call) => queues(call, input, ['election']),
  jobs: (input, { user }) =>
    pageOfNamed(user, input, [areaOf('cron')], ({ name }) => jobOf(user, input.text('scope'), name)),
  job: async (input, { user }) => (await jobOf(user, input.text('scope'), input.text('name'))) ?? { runs: [] },
};

export const coordinationActions: Pick<ActionRoutes, 'release'> = {
  async release(input, { user }) {
    const [scope, name] = [input.text('scope'), input.text('name')];
    const scanner = new Scanner(user);
    // `release` reads the whole queues into memory.
    for (const kind of lockKinds)
      if ((await scanner.scan(prefixRange(binaryOf(`${scope}${keyOf(kind, name)}/`)), () => true)) !== undefined)
        throw new HttpError(
          413,
          `the queue exceeds the limit of ${limits.scanRecords} entries or ${limits.scanBytes} bytes`,
        );
    const locks = createLocks(user.kv(scope));
    if (!(await locks.release({ name, token: input.integer('token') })))
      throw new HttpError(409, 'this holder has already released the lock');
  },
};

/** What the queues of one page share. Many locks have the same session, whose lease is read once. */
interface Reader {
  readonly user: User;
  readonly scanner: Scanner;
  readonly leaseOf: (id: number) => Promise<QueuePlace['lease']>;
}

function queues(call: Call, input: Input<Reads['locks'][0]>, kinds: readonly Queue['kind'][]): Promise<Page<Queue>> {
  const { user } = call;
  const leases = new Map<number, QueuePlace['lease']>();
  const untilMs = monotonicNow() + limits.leasesMs;
  const sharedLease: Reader['leaseOf'] = async (id) => {
    if (!leases.has(id) && monotonicNow() < untilMs) leases.set(id, await leaseOf(call, id));
    return id === 0 ? undefined : (leases.get(id) ?? { id });
  };
  const reader = { user, scanner: new Scanner(user), leaseOf: sharedLease };
  const kindOf = ({ area }: Named): Queue['kind'] => kinds.find((kind) => areaOf(kind) === area)!;
  return pageOfNamed(user, input, kinds.map(areaOf), (thing) => queueOf(reader, thing, kindOf(thing)));
}

async function queueOf({ user, scanner, leaseOf }: Reader, { name, key }: Named, kind: Queue['kind']): Promise<Queue> {
  const stored: Entry<string, Ticket>[] = [];
  const rest = await scanner.scan<Ticket>(prefixRange(key), (record) =>
    stored.push({ ...record, value: record.value as Ticket, modRevision: record.createRevision, version: 1 }),
  );
  const partial = rest !== undefined;
  const state = queueStateOf({ name, prefix: key, rule: rules[kind] }, stored);
  const holderCount = partial ? 0 : [...rules[kind](state)].length;
  const places = (from: number, to: number): QueuePlace[] =>
    state.entries.slice(from, Math.min(to, from + limits.pageGroups)).map(({ revision, ticket }) => ({
      member: fieldText(ticket.member),
      token: revision,
      detail: detailOf(kind, ticket),
      ageMs: typeof ticket.at === 'number' ? Math.max(0, wallNow() - ticket.at) : undefined,
    }));
  const holders: QueuePlace[] = [];
  for (const [at, place] of places(0, holderCount).entries()) {
    const id = stored.find((entry) => entry.key === state.entries[at]!.key)?.lease;
    holders.push({ ...place, lease: await leaseOf(id ?? 0) });
  }
  const [waiters, waiterCount] = [places(holderCount, Infinity), state.entries.length - holderCount];
  const limit = kind === 'semaphore' ? limitOf(state) : undefined;
  const writable = user.may('write', prefixRange(key));
  return { name, kind, partial, holderCount, waiterCount, holders, waiters, limit, writable };
}

function detailOf(kind: Queue['kind'], { mode, permits: count = 1, data }: Ticket): string | undefined {
  if (kind === 'rw') return mode === 'read' ? 'read' : 'write';
  if (kind === 'semaphore') return count === 1 ? '1 permit' : `${fieldText(count)} permits`;
  return kind === 'election' ? fieldText(data) : undefined;
}

async function jobOf(user: User, scope: string, name: string): Promise<Job | undefined> {
  const [entry] = (await user.read(keyAlone(binaryOf(scope + placeOfJob(name).stateKey)))).entries;
  const state = entry && recordOf<JobState>(entry)?.value;
  if (state === undefined || state.removed === true) return undefined;
  const history = prefixRange(binaryOf(`${scope}${keyOf('cron-runs', name)}/`));
  const ended = user.may('read', history) ? await user.read(history, { reverse: true, limit: 20 }) : undefined;
  const runs = ended?.entries.flatMap((each) => recordOf<RunRecord>(each)?.value ?? []) ?? [];
  const running = (Array.isArray(state.running) ? state.running : []) as readonly (Partial<RunRecord> | null)[];
  const runOf = (run: Partial<RunRecord> | null) => ({ at: Number(run?.at), by: fieldText(run?.by) });
  const [expression, tz] = [fieldText(state.expression), fieldText(state.tz ?? state.zone) || undefined];
  const times = await timesOf(expression, tz).catch(() => undefined);
  return {
    name,
    expression,
    tz,
    nextAt: times?.next(wallNow()),
    running: running.slice(0, limits.pageGroups).map(runOf),
    runs: runs.map((run) => ({ ...runOf(run), ok: run.ok === true, error: fieldText(run.error) })),
  };
}
