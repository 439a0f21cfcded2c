import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { FailedJob, JobQueue, JobRef, UnfinishedJob, UnfinishedState } from '../../src/protocol.js';
import { act, useRead } from '../api.js';
import { plural, sentence, time, visible } from '../format.js';
import { ask } from '../parts/dialog.js';
import { Card, Search, Tabs, type Fields } from '../parts/layout.js';
import { Badge, Empty, Notice } from '../parts/states.js';
import { forgetPages, PagedTable, usePages, type Columns } from '../parts/table.js';
import { dueText, JobButtons, showJob, type Place } from './job.js';
import { jobCount, queueHref, type ListedState } from './job-queues.js';

const titles = { waiting: 'Waiting', delayed: 'Delayed', active: 'Active', failed: 'Failed' };
const states = Object.keys(titles) as ListedState[];
const countEveryMs = 3_000;

/** The jobs of one queue, with a tab for each state. */
export function QueueView({ scope, queue, state: given }: Place & { state: string }): VNode {
  const place = { scope, queue };
  const state = states.find((each) => each === given) ?? 'failed';
  const { data: summary, error } = useRead('queue', place, { everyMs: countEveryMs });
  const [draining, setDraining] = useState(false);
  // A queue that runs empty has no keys either. Its view must not come and go with each job.
  const hasExisted = useRef(false);
  hasExisted.current ||= summary?.exists === true;
  const title = `Jobs of ${visible(queue)}`;
  if (summary !== undefined && !hasExisted.current)
    return (
      <Card title={title}>
        <Empty>No queue has this name, or it holds no jobs. Check the name and the key prefix.</Empty>
      </Card>
    );
  const tabs = states.map(
    (each) => [each, summary ? `${titles[each]} (${jobCount(summary, each)})` : titles[each]] as const,
  );
  const actions = (
    <>
      {summary?.paused === true && <Badge tone="warn">paused</Badge>}
      <Search label="Job id" value="" onSubmit={(id) => id !== '' && showJob(place, id)} />
      {summary?.writable === true && (
        <button
          class="danger"
          aria-disabled={draining}
          onClick={() => draining || askToDrain(place, summary, setDraining)}
        >
          Drain
        </button>
      )}
    </>
  );
  return (
    <Card title={title} actions={actions}>
      <Tabs
        label="Job states"
        tabs={Object.fromEntries(tabs)}
        current={state}
        hrefOf={(each) => queueHref(scope, queue, each)}
      />
      {summary === undefined && error !== undefined && error.status >= 429 && (
        <Notice tone="warn" title="Could not count the jobs.">
          {sentence(error.message)}
        </Notice>
      )}
      {draining && <Draining />}
      {state === 'failed' ? <FailedJobs {...place} /> : <UnfinishedJobs {...place} state={state} />}
    </Card>
  );
}

const idCell = ({ id }: JobRef): VNode => (
  <div class="clip tall">
    <strong>{visible(id)}</strong>
  </div>
);

const dataCell = ({ data }: { data: string }): VNode => (
  <div class="clip tall">
    <code>{visible(data)}</code>
  </div>
);

const errorCell = (error: string): VNode => <div class="clip tall">{visible(error) || '–'}</div>;

/** The list of delayed jobs has no room for a column of priorities. */
const dueCell = ({ dueInMs, priority }: UnfinishedJob): VNode => (
  <>
    {dueText(dueInMs)}
    {priority !== '0' && <small class="detail">priority {priority}</small>}
  </>
);

function UnfinishedJobs({ state, ...place }: Place & { state: UnfinishedState }): VNode {
  const paging = usePages('queue-jobs', { ...place, state });
  const writable = paging.live.data?.writable === true;
  const columns: Columns<UnfinishedJob> = {
    Job: idCell,
    ...(state === 'delayed' ? { Due: dueCell } : { Priority: ({ priority }: UnfinishedJob) => priority }),
    Attempts: ({ attempts }) => attempts,
    ...(state === 'delayed' && { 'Last error': ({ lastError }: UnfinishedJob) => errorCell(lastError) }),
    Data: dataCell,
    Actions: (job) => <JobButtons place={place} job={{ ...job, state }} writable={writable} />,
  };
  const empty = `This queue has no ${state} jobs.`;
  return (
    <PagedTable kind={`jobs ${state}`} paging={paging} columns={columns} idOf={({ cursor }) => cursor} empty={empty} />
  );
}

function FailedJobs(place: Place): VNode {
  const paging = usePages('failed-jobs', place);
  const writable = paging.live.data?.writable === true;
  const columns: Columns<FailedJob> = {
    Job: idCell,
    Failed: ({ failedAt }) => time(failedAt),
    Attempts: ({ attempts }) => attempts,
    Error: ({ error }) => errorCell(error),
    Data: dataCell,
    Actions: (job) => <JobButtons place={place} job={{ ...job, state: 'failed' }} writable={writable} />,
  };
  const empty = 'This queue has no failed jobs.';
  return <PagedTable kind="jobs failed" paging={paging} columns={columns} idOf={({ ref }) => ref} empty={empty} />;
}

function askToDrain(place: Place, summary: JobQueue, setDraining: (draining: boolean) => void): void {
  let removed = 0;
  const run = async (field: Fields): Promise<void> => {
    setDraining(true);
    try {
      ({ removed } = await act('drain-queue', { ...place, delayed: field('delayed') !== '' }));
    } finally {
      forgetPages();
      setDraining(false);
    }
  };
  const body = <DrainFields place={place} first={summary} />;
  const done = (): string => `Removed ${plural(removed, 'job')}.`;
  ask(`Drain ${visible(place.queue)}?`, { body, confirm: 'Drain', danger: true, progress: <Draining />, done, run });
}

function DrainFields({ place, first }: { place: Place; first: JobQueue }): VNode {
  const summary = useRead('queue', place).data ?? first;
  return (
    <>
      <p>
        All waiting jobs (now {jobCount(summary, 'waiting')}) are deleted permanently. Active and failed jobs stay, and
        so do jobs that are added during the drain.
      </p>
      <label class="check">
        <input type="checkbox" name="delayed" /> Also delete delayed jobs and retries (now{' '}
        {jobCount(summary, 'delayed')})
      </label>
    </>
  );
}

function Draining(): VNode {
  const [seconds, setSeconds] = useState(0);
  useEffect(() => {
    const startMs = performance.now();
    const timer = setInterval(() => setSeconds(Math.round((performance.now() - startMs) / 1_000)), 1_000);
    return () => clearInterval(timer);
  }, []);
  return (
    <Notice tone="accent" title={`Draining for ${seconds} s.`}>
      A large queue takes a while. The drain continues if you leave this page.
    </Notice>
  );
}
