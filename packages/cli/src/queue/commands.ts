import type { Action, CommandSpec } from '../command.js';
import type * as commands from './queue.js';

type Name = keyof typeof commands;

function action(name: Name, usage: string, operands: Action['operands'], options: Action['options'] = []): Action {
  const load: Action['load'] = async () => (await import('./queue.js'))[name];
  return { usage: [`queue ${name} ${usage}`], options: [...options, 'prefix'], operands, load };
}

/** The entry of `coterie queue` in the command table. */
export const queueCommand: CommandSpec = {
  summary: 'inspect and pause job queues, and retry failed jobs',
  description: `list and counts print the name, the number of jobs in each state, and whether the queue is paused.
failed prints the id, time, attempts, error and the start of the data. With --json, nothing is cut.
retry --all retries each job that had failed when the command started, once.
A queue exists only while it has jobs or is paused. A change exits with 1 if the queue or the failed job
does not exist, or if a job cannot be retried because an unfinished job has its id.`,
  examples: ['coterie queue list', 'coterie queue failed emails --limit 10', 'coterie queue retry emails --all'],
  optionHelp: {
    prefix: 'the key prefix of the kv.namespace() that contains the queues',
    all: 'retry all failed jobs',
    yes: 'pause the queue even if it has no jobs',
  },
  subcommands: {
    list: action('list', '[--prefix P]', [0, 0]),
    counts: action('counts', 'NAME', [1, 1]),
    failed: action('failed', 'NAME [--limit N]', [1, 1], ['limit']),
    retry: action('retry', 'NAME ID…|--all', [1, Infinity], ['all']),
    remove: action('remove', 'NAME ID…', [2, Infinity]),
    pause: action('pause', 'NAME [--yes]', [1, 1], ['yes']),
    resume: action('resume', 'NAME', [1, 1]),
  },
};
