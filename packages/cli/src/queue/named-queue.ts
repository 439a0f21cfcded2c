import { createQueue, type Queue } from '@coterie/recipes';
import type { Call, Command, Connection } from '../command.js';
import { exitCodes, fail } from '../errors.js';
import { queueExists } from './queue-keys.js';

/** Jobs in one read of a list. */
export const pageJobs = 50;
/** Characters of a job's data in a line of a list. */
export const dataLengthMax = 200;

/** Connects, and selects the namespace of `--prefix`. */
export async function storeOf({ connect, options: { prefix = '' } }: Call): Promise<Connection['kv']> {
  const { kv } = await connect();
  return prefix === '' ? kv : kv.namespace(Buffer.from(prefix));
}

/**
 * Runs a command on the named queue.
 *
 * @param ifMissing An empty queue has no keys, so it cannot be told from a mistyped name. Commands that scripts repeat
 *   only warn.
 */
export async function withQueue(
  call: Call,
  ifMissing: 'ignore' | 'warn' | 'fail',
  run: (queue: Queue<unknown>, kv: Connection['kv']) => ReturnType<Command>,
  hint = "'coterie queue list' shows the queues",
): Promise<number> {
  const [name = ''] = call.operands;
  const kv = await storeOf(call);
  if (ifMissing !== 'ignore' && !(await queueExists(kv, name))) {
    const exitCode = fail(`the queue '${name}' does not exist or is empty; ${hint}`);
    if (ifMissing === 'fail') return exitCode;
  }
  return (await run(createQueue(kv, { name }), kv)) ?? exitCodes.success;
}
