import type { Action, Command, CommandSpec } from '../command.js';

/** Builds the actions of one module, which is imported on demand. */
function actionsOf<Name extends string>(module: () => Promise<Record<Name, Command>>) {
  return (name: Name, usage: string, operands: Action['operands'], options: Action['options'] = []): Action => {
    const load: Action['load'] = async () => (await module())[name];
    return { usage: [`queue ${name} ${usage}`], options: [...options, 'prefix'], operands, load };
  };
}

const action = actionsOf(() => import('./queue.js'));
const jobAction = actionsOf(() => import('./jobs.js'));

/** The entry of `coterie queue` in the command table. */
export const queueCommand: CommandSpec = {
  summary: 'inspect, pause and drain job queues; cancel or retry jobs',
  description: `list and counts print the name, the number of jobs in each state, and whether the queue is paused.
waiting, delayed and active print the id, priority, attempts and the start of the data.
failed prints the id, time, attempts, error and the start of the data. With --json, nothing is cut.
show prints one job in any state. cancel deletes waiting or delayed jobs, and remove deletes failed ones.
drain deletes all waiting jobs. Without --yes, it prints what it would do and exits with 1.
retry --all retries each job that had failed when the command started, once.
A queue exists only while it has jobs or is paused. A change exits with 1 if the queue or the job does not
exist, or if a job cannot be retried because an unfinished job has its id. drain --yes accepts an empty queue.
Write -- before an id that starts with a dash.`,
  examples: [
    'coterie queue list',
    'coterie queue failed emails --limit 10',
    'coterie queue retry emails --all',
    'coterie queue show emails welcome-42',
    'coterie queue drain emails --delayed --yes',
  ],
  optionHelp: {
    prefix: 'the key prefix of the kv.namespace() that contains the queues',
    all: 'retry all failed jobs',
    yes: 'confirm a drain, or pause the queue even if it has no jobs',
  },
  subcommands: {
    list: action('list', '[--prefix P]', [0, 0]),
    counts: action('counts', 'NAME', [1, 1]),
    waiting: jobAction('waiting', 'NAME [--limit N]', [1, 1], ['limit']),
    delayed: jobAction('delayed', 'NAME [--limit N]', [1, 1], ['limit']),
    active: jobAction('active', 'NAME [--limit N]', [1, 1], ['limit']),
    failed: action('failed', 'NAME [--limit N]', [1, 1], ['limit']),
    show: jobAction('show', 'NAME ID', [2, 2]),
    cancel: jobAction('cancel', 'NAME ID…', [2, Infinity]),
    drain: jobAction('drain', 'NAME [--delayed] --yes', [1, 1], ['delayed', 'yes']),
    retry: action('retry', 'NAME ID…|--all', [1, Infinity], ['all']),
    remove: action('remove', 'NAME ID…', [2, Infinity]),
    pause: action('pause', 'NAME [--yes]', [1, 1], ['yes']),
    resume: action('resume', 'NAME', [1, 1]),
  },
};
