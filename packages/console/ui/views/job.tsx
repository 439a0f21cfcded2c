import type { VNode } from 'preact';
import type { JobDetail, JobRef } from '../../src/protocol.js';
import { act, read } from '../api.js';
import { duration, time, visible } from '../format.js';
import { ask, askAfter } from '../parts/dialog.js';
import { Facts } from '../parts/layout.js';
import { RowButton } from '../parts/table.js';

/** Identifies a queue. */
export type Place = { readonly scope: string; readonly queue: string };

type JobProps = { readonly place: Place; readonly job: JobRef & Pick<JobDetail, 'state'> };

const actions = {
  // It says "delete", because the dialog's "Cancel" button keeps the job.
  'cancel-job': {
    label: 'Cancel',
    confirm: 'Delete the job',
    effect: 'is deleted permanently, unless it has started by then.',
    done: 'The job was canceled.',
  },
  'retry-job': {
    label: 'Retry',
    confirm: 'Retry',
    effect: 'gets all its attempts again.',
    done: 'The job was added again.',
  },
  'remove-job': { label: 'Remove', confirm: 'Remove', effect: 'is deleted permanently.', done: 'The job was removed.' },
};

const actionsOfState: Readonly<Record<JobDetail['state'], readonly (keyof typeof actions)[]>> = {
  waiting: ['cancel-job'],
  delayed: ['cancel-job'],
  active: [],
  completed: [],
  failed: ['retry-job', 'remove-job'],
};

/** The buttons that change a job. They apply to this very job, and never to a later one with its id. */
function changeButtons({ place, job: { id, ref, state } }: JobProps, suffix = ''): VNode[] {
  return actionsOfState[state].map((action) => {
    const { label, confirm, effect, done } = actions[action];
    const danger = action !== 'retry-job';
    const body = (
      <p>
        <code>{visible(id)}</code> {effect}
      </p>
    );
    const run = () => act(action, { ...place, name: id, ref });
    const title = action === 'cancel-job' ? 'Delete this job?' : `${label} this job?`;
    const onClick = (): void => ask(title, { body, confirm, danger, done, run });
    return <RowButton label={label + suffix} row={visible(id)} danger={danger} onClick={onClick} />;
  });
}

/** The buttons of a job's row. */
export function JobButtons({ place, job, writable }: JobProps & { writable: boolean }): VNode {
  const show = (): void => showJob(place, job.id, job.state === 'failed' ? job.ref : undefined);
  return (
    <div class="actions">
      <RowButton label="Show" row={visible(job.id)} onClick={show} />
      {writable && changeButtons({ place, job })}
    </div>
  );
}

/** It reads once, because a generated id is found by searching the queue. */
export function showJob(place: Place, id: string, failedRef?: string): void {
  askAfter('Job', read('queue-job', { ...place, name: id, failedRef }), (job) => ({
    body: <Job place={place} job={job} />,
  }));
}

/** A delay is read through the leader, so it is unknown without one. */
export const dueText = (dueInMs: number | undefined): string =>
  dueInMs === undefined ? 'unknown' : `in ${duration(dueInMs)}`;

function Job({ place, job }: { place: Place; job: JobDetail }): VNode {
  const { id, state, attempt, dueInMs, data, progress, result, error, lastError, stack, writable } = job;
  const facts = {
    Id: <code>{visible(id)}</code>,
    State: state,
    Attempt: attempt === '0' ? 'not started' : attempt,
    ...(dueInMs !== undefined && { Due: `${time(Date.now() + dueInMs)}, ${dueText(dueInMs)}` }),
  };
  const values = {
    Data: visible(data),
    Progress: visible(progress),
    Result: visible(result),
    Error: visible(error),
    'Last error': visible(lastError),
    'Stack trace': stack.split('\n').map(visible).join('\n'),
  };
  // A bare "Cancel" would seem to close the dialog.
  const buttons = writable ? changeButtons({ place, job }, ' job') : [];
  return (
    <div class="job">
      <Facts facts={facts} />
      {buttons.length > 0 && <div class="actions">{buttons}</div>}
      {Object.entries(values)
        .filter(([, text]) => text !== '')
        .map(([name, text]) => (
          <div>
            <span class="muted">{name}</span>
            <pre class="value" tabIndex={0}>
              <code>{text}</code>
            </pre>
          </div>
        ))}
    </div>
  );
}
