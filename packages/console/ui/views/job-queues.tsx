import type { VNode } from 'preact';
import type { JobQueue, UnfinishedState } from '../../src/protocol.js';
import { act } from '../api.js';
import { count, visible } from '../format.js';
import { ask } from '../parts/dialog.js';
import { Badge } from '../parts/states.js';
import { PagedTable, RowButton, usePages, type Columns } from '../parts/table.js';
import { href } from '../route.js';

/** Counting takes time in proportion to the backlog. */
const countEveryMs = 10_000;

export type ListedState = UnfinishedState | 'failed';

export const queueHref = (scope: string, queue: string, state: string): string =>
  href('coordination', { tab: 'queues', scope, queue, state });

/** A count that has reached its limit ends with a plus sign. */
export const jobCount = (queue: JobQueue, state: ListedState): string =>
  count(queue[state]) + (queue[state] === queue.countMax ? '+' : '');

const actions = {
  'pause-queue': ['Pause', 'Workers start no more jobs. Jobs can still be added.', 'The queue is paused.'],
  'resume-queue': ['Resume', 'Workers start its jobs again.', 'The queue was resumed.'],
} as const;

function button(action: keyof typeof actions, scope: string, queue: string): VNode {
  const [label, body, done] = actions[action];
  const run = () => act(action, { scope, queue });
  const onClick = (): void => ask(`${label} ${visible(queue)}?`, { body: <p>{body}</p>, confirm: label, done, run });
  return <RowButton label={label} row={queue} onClick={onClick} />;
}

export function JobQueues({ scope, filter }: { scope: string; filter: string }): VNode {
  const columns: Columns<JobQueue> = {
    Name: ({ name, failed }) => (
      <a href={queueHref(scope, name, failed > 0 ? 'failed' : 'waiting')}>
        <strong>{name}</strong>
      </a>
    ),
    State: ({ paused }) => (paused ? <Badge tone="warn">paused</Badge> : <Badge>not paused</Badge>),
    Waiting: (queue) => jobCount(queue, 'waiting'),
    Delayed: (queue) => jobCount(queue, 'delayed'),
    Active: (queue) => jobCount(queue, 'active'),
    Failed: (queue) => (queue.failed === 0 ? '0' : <Badge tone="bad">{jobCount(queue, 'failed')}</Badge>),
    Actions: ({ name, paused, writable }) => writable && button(paused ? 'resume-queue' : 'pause-queue', scope, name),
  };
  const paging = usePages('queues', { scope, filter, limitCounts: true }, countEveryMs);
  const empty = filter === '' ? 'No queue has jobs or is paused.' : 'No name starts with this text.';
  return <PagedTable paging={paging} columns={columns} idOf={({ name }) => name} empty={empty} />;
}
