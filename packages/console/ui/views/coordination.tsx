import type { ComponentChildren, VNode } from 'preact';
import type { Job, Queue, QueuePlace, SessionUser } from '../../src/protocol.js';
import { act, useRead } from '../api.js';
import { count, duration, time } from '../format.js';
import { ask } from '../parts/dialog.js';
import { Card, Heading, Search, Tabs } from '../parts/layout.js';
import { Badge, Loaded } from '../parts/states.js';
import { PagedTable, RowButton, Table, usePages, type Columns } from '../parts/table.js';
import { go, href, type Route } from '../route.js';
import { JobQueues } from './job-queues.js';
import { QueueView } from './queue.js';
import { ScopeField } from './scope.js';

const tabs = { locks: 'Locks', elections: 'Elections', jobs: 'Cron jobs', queues: 'Queues' };
const lists = { locks: Locks, elections: Elections, jobs: Jobs, queues: JobQueues };

type Listing = { scope: string; filter: string };

export function CoordinationView({ route, user }: { route: Route; user: SessionUser }): VNode {
  const tab = (Object.keys(tabs).find((each) => each === route.param('tab')) ?? 'locks') as keyof typeof tabs;
  const [scope, filter, job] = [route.param('scope'), route.param('filter'), route.param('job')];
  const List = lists[tab];
  const search = (
    <Search
      label="Name starts with"
      value={filter}
      onSubmit={(text) => go('coordination', { tab, scope, filter: text })}
    />
  );
  return (
    <>
      <Heading title="Coordination">
        <ScopeField scope={scope} user={user} onChange={(text) => go('coordination', { tab, scope: text })} />
      </Heading>
      <Tabs tabs={tabs} current={tab} hrefOf={(each) => href('coordination', { tab: each, scope })} />
      {job !== '' ? (
        <Runs scope={scope} job={job} />
      ) : route.param('queue') !== '' ? (
        <QueueView
          key={JSON.stringify([scope, route.param('queue')])}
          scope={scope}
          queue={route.param('queue')}
          state={route.param('state')}
        />
      ) : (
        <Card title={tabs[tab]} actions={search}>
          <List scope={scope} filter={filter} />
        </Card>
      )}
    </>
  );
}

const emptyText = ({ filter }: Listing, text: string): string =>
  filter === '' ? text : 'No name starts with this text.';
const nameCell = ({ name }: { name: string }): VNode => <strong>{name}</strong>;
const kindNames = { mutex: 'mutex', rw: 'read-write', semaphore: 'semaphore', election: 'election' };

function timesOf({ ageMs, lease }: QueuePlace): string {
  const age = ageMs === undefined ? 'age unknown' : `requested ${duration(ageMs)} ago`;
  if (lease === undefined) return age;
  const { ttlMs, remainingMs = 0 } = lease;
  return `${age}, TTL ${ttlMs === undefined ? 'unknown' : `${duration(ttlMs)} (${duration(remainingMs)} left)`}`;
}

function Places({
  places,
  total,
  action,
}: {
  places: readonly QueuePlace[];
  total: number;
  action?: (place: QueuePlace) => ComponentChildren;
}): VNode {
  if (total === 0) return <span class="muted">none</span>;
  return (
    <ol class="places">
      {places.map((place) => (
        <li key={place.token}>
          <span>
            {place.member}{' '}
            <span class="muted">
              token {place.token}
              {place.detail && `, ${place.detail}`}
            </span>
            <small class="detail">{timesOf(place)}</small>
          </span>
          {action?.(place)}
        </li>
      ))}
      {total > places.length && <li class="muted">and {count(total - places.length)} more</li>}
    </ol>
  );
}

const tooLong = <span class="muted">unknown: too many waiters to read</span>;
const waitersCell = ({ waiters, waiterCount }: Queue): VNode => (
  <Places places={waiters.slice(0, 5)} total={waiterCount} />
);

function Locks(listing: Listing): VNode {
  const release = (name: string, { member, token }: QueuePlace): void =>
    ask('Release the lock by force?', {
      confirm: 'Release',
      danger: true,
      done: 'The lock was released.',
      body: (
        <p>
          <strong>{member}</strong> loses <strong>{name}</strong> (token {token}). Its fenced writes are refused from
          then on, but work outside the store may still be running.
        </p>
      ),
      run: () => act('release', { scope: listing.scope, name, token }),
    });
  const columns: Columns<Queue> = {
    Name: nameCell,
    Kind: ({ kind, limit }) => (
      <Badge>
        {kindNames[kind]}
        {typeof limit === 'number' && ` of ${limit}`}
      </Badge>
    ),
    Holders: ({ name, holders, holderCount, partial, writable }) =>
      partial ? (
        tooLong
      ) : (
        <Places
          places={holders}
          total={holderCount}
          action={(place) =>
            writable && (
              <RowButton
                label="Release"
                row={`${name}, token ${place.token}`}
                danger
                onClick={() => release(name, place)}
              />
            )
          }
        />
      ),
    Waiters: waitersCell,
  };
  return (
    <PagedTable
      paging={usePages('locks', listing)}
      columns={columns}
      idOf={({ kind, name }) => kind + name}
      empty={emptyText(listing, 'No lock is held or awaited.')}
    />
  );
}

function Elections(listing: Listing): VNode {
  const columns: Columns<Queue> = {
    Name: nameCell,
    Leader: ({ holders, holderCount, partial }) =>
      partial ? tooLong : <Places places={holders} total={holderCount} />,
    Candidates: waitersCell,
  };
  return (
    <PagedTable
      paging={usePages('elections', listing)}
      columns={columns}
      idOf={({ name }) => name}
      empty={emptyText(listing, 'No election has a candidate.')}
    />
  );
}

const outcome = ({ ok }: Job['runs'][number]): VNode => (
  <Badge tone={ok ? 'good' : 'bad'}>{ok ? 'succeeded' : 'failed'}</Badge>
);

const runColumns: Columns<Job['runs'][number]> = {
  Due: ({ at }) => time(at),
  Result: outcome,
  Member: ({ by }) => by,
  Error: ({ error }) => error,
};

function Runs({ scope, job }: { scope: string; job: string }): VNode {
  return (
    <Card title={`Runs of ${job}`}>
      <Loaded live={useRead('job', { scope, name: job })}>
        {({ runs }) => <Table rows={runs} columns={runColumns} idOf={({ at }) => at} empty="No run has ended yet." />}
      </Loaded>
    </Card>
  );
}

function Jobs(listing: Listing): VNode {
  const columns: Columns<Job> = {
    Name: ({ name }) => (
      <a href={href('coordination', { tab: 'jobs', scope: listing.scope, job: name })}>
        <strong>{name}</strong>
      </a>
    ),
    Schedule: ({ expression, tz }) => (
      <>
        <code>{expression}</code> <span class="muted">{tz}</span>
      </>
    ),
    'Next run': ({ nextAt }) => (nextAt === undefined ? '–' : time(nextAt)),
    Running: ({ running }) =>
      running.length === 0 ? '–' : running.map(({ by }) => <Badge tone="accent">on {by}</Badge>),
    'Last run': ({ runs: [last] }) =>
      last ? (
        <>
          {outcome(last)}{' '}
          <span class="muted">
            {time(last.at)} on {last.by}
          </span>
        </>
      ) : (
        '–'
      ),
  };
  return (
    <PagedTable
      paging={usePages('jobs', listing)}
      columns={columns}
      idOf={({ name }) => name}
      empty={emptyText(listing, 'No cron job is scheduled.')}
    />
  );
}
