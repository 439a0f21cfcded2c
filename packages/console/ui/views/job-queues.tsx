import type { VNode } from 'preact';
import type { FailedJob, JobQueue } from '../../src/protocol.js';
import { act } from '../api.js';
import { count, time } from '../format.js';
import { ask } from '../parts/dialog.js';
import { Card } from '../parts/layout.js';
import { Badge } from '../parts/states.js';
import { PagedTable, RowButton, usePages, type Columns } from '../parts/table.js';
import { href } from '../route.js';

/** Counting takes time in proportion to the backlog. */
const countEveryMs = 10_000;

const actions = {
  'pause-queue': ['Pause', 'Workers start no more jobs. Jobs can still be added.', 'The queue is paused.'],
  'resume-queue': ['Resume', 'Workers start its jobs again.', 'The queue was resumed.'],
  'retry-job': ['Retry', 'This job gets all its attempts again.', 'The job was added again.'],
  'remove-job': ['Remove', 'This failed job is deleted permanently.', 'The job was removed.'],
} as const;

/** @param name of the job, or else of the queue */
function button(action: keyof typeof actions, scope: string, queue: string, name = queue, cursor = ''): VNode {
  const [label, body, done] = actions[action];
  const danger = action === 'remove-job';
  const run = () => act(action, { scope, queue, name, cursor });
  const onClick = (): void => ask(`${label} ${name}?`, { body: <p>{body}</p>, confirm: label, danger, done, run });
  return <RowButton label={label} row={name} danger={danger} onClick={onClick} />;
}

export function JobQueues({ scope, filter }: { scope: string; filter: string }): VNode {
  const columns: Columns<JobQueue> = {
    Name: ({ name }) => (
      <a href={href('coordination', { tab: 'queues', scope, queue: name })}>
        <strong>{name}</strong>
      </a>
    ),
    State: ({ paused }) => (paused ? <Badge tone="warn">paused</Badge> : <Badge>not paused</Badge>),
    Waiting: ({ waiting }) => count(waiting),
    Delayed: ({ delayed }) => count(delayed),
    Active: ({ active }) => count(active),
    Failed: ({ failed }) => (failed === 0 ? '0' : <Badge tone="bad">{count(failed)}</Badge>),
    Actions: ({ name, paused, writable }) => writable && button(paused ? 'resume-queue' : 'pause-queue', scope, name),
  };
  const paging = usePages('queues', { scope, filter }, countEveryMs);
  const empty = filter === '' ? 'No queue has jobs or is paused.' : 'No name starts with this text.';
  return <PagedTable paging={paging} columns={columns} idOf={({ name }) => name} empty={empty} />;
}

export function FailedJobs({ scope, queue }: { scope: string; queue: string }): VNode {
  const paging = usePages('failed-jobs', { scope, queue });
  const columns: Columns<FailedJob> = {
    Job: ({ id }) => <strong>{id}</strong>,
    Failed: ({ failedAt }) => time(failedAt),
    Attempts: ({ attempts }) => attempts,
    Error: ({ error, stack }) => (
      <details>
        <summary>{error}</summary>
        <pre class="detail" tabIndex={0}>
          {stack || 'No stack trace was stored.'}
        </pre>
      </details>
    ),
    Data: ({ data }) => (
      <pre class="detail" tabIndex={0}>
        {data}
      </pre>
    ),
    Actions: ({ id, cursor }) =>
      paging.live.data?.writable === true && (
        <div class="actions">
          {button('retry-job', scope, queue, id, cursor)}
          {button('remove-job', scope, queue, id, cursor)}
        </div>
      ),
  };
  return (
    <Card title={`Failed jobs of ${queue}`}>
      <PagedTable paging={paging} columns={columns} idOf={({ key }) => key} empty="This queue has no failed jobs." />
    </Card>
  );
}
