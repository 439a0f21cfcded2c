import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { JobDetail, JobQueue, UnfinishedJob, UnfinishedState } from '../../src/protocol.js';
import { act, read, useRead } from '../api.js';
import { plural, sentence, visible } from '../format.js';
import { ask, askAfter } from '../parts/dialog.js';
import { Card, Facts, Search, Tabs, type Fields } from '../parts/layout.js';
import { Badge, Notice } from '../parts/states.js';
import { PagedTable, RowButton, usePages, type Columns } from '../parts/table.js';
import { FailedJobs, jobCount, queueHref, type ListedState } from './job-queues.js';

type Place = { scope: string; queue: string };

const titles = { waiting: 'Waiting', delayed: 'Delayed', active: 'Active', failed: 'Failed' };
const states = Object.keys(titles) as ListedState[];
const countEveryMs = 3_000;

/** The jobs of one queue, with a tab for each state. */
export function QueueView({ scope, queue, state: given }: Place & { state: string }): VNode {
  const place = { scope, queue };
  const state = states.find((each) => each === given) ?? 'failed';
  const { data: summary, error } = useRead('queue', place, { everyMs: countEveryMs });
  const [draining, setDraining] = useState(false);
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
  // The list's key returns it to its first page after a drain.
  return (
    <Card title={`Jobs of ${visible(queue)}`} actions={actions}>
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
      {state === 'failed' ? <FailedJobs {...place} /> : <UnfinishedJobs key={draining} {...place} state={state} />}
    </Card>
  );
}

function UnfinishedJobs({ state, ...place }: Place & { state: UnfinishedState }): VNode {
  const paging = usePages('queue-jobs', { ...place, state });
  const cancelable = state !== 'active' && paging.live.data?.writable === true;
  const columns: Columns<UnfinishedJob> = {
    Job: ({ id }) => (
      <div class="clip tall">
        <strong>{visible(id)}</strong>
      </div>
    ),
    Priority: ({ priority }) => priority,
    Attempts: ({ attempts }) => attempts,
    Data: ({ data }) => (
      <div class="clip tall">
        <code>{visible(data)}</code>
      </div>
    ),
    Actions: ({ id }) => (
      <div class="actions">
        <RowButton label="Show" row={visible(id)} onClick={() => showJob(place, id)} />
        {cancelable && <RowButton label="Cancel" row={visible(id)} danger onClick={() => askToCancel(place, id)} />}
      </div>
    ),
  };
  const empty = `This queue has no ${state} jobs.`;
  return <PagedTable kind="jobs" paging={paging} columns={columns} idOf={({ cursor }) => cursor} empty={empty} />;
}

/** It reads once, because a generated id is found by searching the queue. */
function showJob(place: Place, id: string): void {
  askAfter('Job', read('queue-job', { ...place, name: id }), (job) => ({ body: <Job id={id} job={job} /> }));
}

function Job({ id, job }: { id: string; job: JobDetail }): VNode {
  const { state, attempt, data, progress, result, error } = job;
  const values = Object.entries({ Data: data, Progress: progress, Result: result, Error: error });
  return (
    <div class="job">
      <Facts
        facts={{ Id: <code>{visible(id)}</code>, State: state, Attempt: attempt === '0' ? 'not started' : attempt }}
      />
      {values
        .filter(([, text]) => text !== '')
        .map(([name, text]) => (
          <div>
            <span class="muted">{name}</span>
            <pre class="value" tabIndex={0}>
              <code>{visible(text)}</code>
            </pre>
          </div>
        ))}
    </div>
  );
}

/** It says "delete", because the dialog's "Cancel" button keeps the job. */
function askToCancel(place: Place, id: string): void {
  ask('Delete this job?', {
    body: (
      <p>
        <code>{visible(id)}</code> is deleted permanently, unless it has started by then.
      </p>
    ),
    confirm: 'Delete the job',
    danger: true,
    done: 'The job was canceled.',
    run: () => act('cancel-job', { ...place, name: id }),
  });
}

function askToDrain(place: Place, summary: JobQueue, setDraining: (draining: boolean) => void): void {
  let removed = 0;
  const run = async (field: Fields): Promise<void> => {
    setDraining(true);
    try {
      ({ removed } = await act('drain-queue', { ...place, delayed: field('delayed') !== '' }));
    } finally {
      setDraining(false);
    }
  };
  const body = (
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
  const done = (): string => `Removed ${plural(removed, 'job')}.`;
  ask(`Drain ${visible(place.queue)}?`, { body, confirm: 'Drain', danger: true, progress: <Draining />, done, run });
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
