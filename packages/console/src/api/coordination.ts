import type { Entry } from '@coterie/kv';
import { keyAlone, prefixRange } from '@coterie/kv/commands';
import { createLocks } from '@coterie/recipes';
import { alone, areaOf, instancesOf, keyOf, limitOf, permits, placeOfJob } from '@coterie/recipes/layout';
import { queueStateOf, readersOrWriter, timesOf, urlOf } from '@coterie/recipes/layout';
import type { InstanceRecord, JobState, RunRecord, Ticket } from '@coterie/recipes/layout';
import { wallNow } from '@coterie/system';
import type { User } from '../access/user.js';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';
import type { Job, Page, Queue, QueuePlace, Reads, ServiceInstance } from '../protocol.js';
import { binaryOf, parseKey } from './bytes-as-text.js';
import type { ActionRoutes, Input, ReadRoutes } from './call.js';
import { fieldText, rangeFrom, recordOf, Scanner } from './listing.js';
import { pageOfNamed, type Named } from './named-things.js';

const lockKinds = ['mutex', 'rw', 'semaphore'] as const;
const rules = { mutex: alone, rw: readersOrWriter, semaphore: permits, election: alone };

export const coordinationReads: Pick<ReadRoutes, 'locks' | 'elections' | 'jobs' | 'job' | 'services' | 'instances'> = {
  locks: (input, { user }) => queues(user, input, lockKinds),
  elections: (input, { user }) => queues(user, input, ['election']),
  jobs: (input, { user }) =>
    pageOfNamed(user, input, [areaOf('cron')], ({ name }) => jobOf(user, input.text('scope'), name)),
  job: async (input, { user }) => (await jobOf(user, input.text('scope'), input.text('name'))) ?? { runs: [] },

  services(input, { user }) {
    const scanner = new Scanner(user);
    return pageOfNamed(user, input, [areaOf('service')], async ({ name, key }) => ({
      name,
      health: await scanner.tally<InstanceRecord>(prefixRange(key), ({ status }) => fieldText(status)),
    }));
  },

  async instances(input, { user }) {
    const prefix = binaryOf(input.text('scope') + instancesOf(input.text('service')));
    const wanted = input.text('status');
    return new Scanner(user).page<InstanceRecord, ServiceInstance>(
      rangeFrom(prefix, parseKey('from', input.text('from'))),
      (record) => (wanted === '' || record.status === wanted ? instanceOf(record) : undefined),
    );
  },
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

function queues(user: User, input: Input<Reads['locks'][0]>, kinds: readonly Queue['kind'][]): Promise<Page<Queue>> {
  const scanner = new Scanner(user);
  const kindOf = ({ area }: Named): Queue['kind'] => kinds.find((kind) => areaOf(kind) === area)!;
  return pageOfNamed(user, input, kinds.map(areaOf), (thing) => queueOf(user, scanner, thing, kindOf(thing)));
}

async function queueOf(user: User, scanner: Scanner, { name, key }: Named, kind: Queue['kind']): Promise<Queue> {
  const stored: Entry<string, Ticket>[] = [];
  const rest = await scanner.scan<Ticket>(prefixRange(key), (record) =>
    stored.push({ ...record, value: record.value as Ticket, modRevision: record.createRevision, version: 1 }),
  );
  const partial = rest !== undefined;
  const state = queueStateOf({ name, prefix: key, rule: rules[kind] }, stored);
  const holderCount = partial ? 0 : [...rules[kind](state)].length;
  const places = (from: number, to: number): QueuePlace[] =>
    state.entries.slice(from, Math.min(to, from + limits.pageGroups)).map(({ revision, ticket }) => ({
      ...{ member: fieldText(ticket.member), token: revision },
      detail: detailOf(kind, ticket),
    }));
  return {
    ...{ name, kind, partial, holderCount, waiterCount: state.entries.length - holderCount },
    ...{ holders: places(0, holderCount), waiters: places(holderCount, Infinity) },
    limit: kind === 'semaphore' ? limitOf(state) : undefined,
    writable: user.may('write', prefixRange(key)),
  };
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
  const [expression, tz] = [fieldText(state.expression), fieldText(state.tz) || undefined];
  const times = await timesOf(expression, tz).catch(() => undefined);
  return {
    ...{ name, expression, tz, nextAt: times?.next(wallNow()) },
    running: running.slice(0, limits.pageGroups).map(runOf),
    runs: runs.map((run) => ({ ...runOf(run), ok: run.ok === true, error: fieldText(run.error) })),
  };
}

function instanceOf({
  id,
  protocol,
  address,
  port,
  status,
  weight,
  zone,
  version,
}: Partial<InstanceRecord>): ServiceInstance {
  return {
    ...{ id: fieldText(id), status: fieldText(status), weight: Number(weight) },
    ...{ zone: fieldText(zone), version: fieldText(version) },
    url: urlOf({ protocol: fieldText(protocol), address: fieldText(address), port: Number(port) }),
  };
}
