import type { Action, Connection, Request, Tuning } from './command.js';
import { Output } from './output.js';
import { explainTimeout } from './quorum.js';

/** Runs a command and closes its connection. @returns the exit code */
export async function runCommand(action: Action, request: Request): Promise<number> {
  let connection: Promise<Connection> | undefined;
  let established: Connection | undefined;
  const open = async (tuning?: Tuning): Promise<Connection> => {
    const { connectWith } = await import('./connection.js');
    const client = await connectWith(request.options, tuning);
    return (established = { client, kv: client.withEncoding({ key: 'bytes', value: 'bytes' }) });
  };
  const command = await action.load();
  const out = new Output(request.options.json === true);
  try {
    return await command({ ...request, out, connect: (tuning) => (connection ??= open(tuning)) });
  } catch (error) {
    throw established === undefined ? error : await explainTimeout(established.client, error);
  } finally {
    // The result is already decided, and a session that cannot be closed expires.
    await established?.client.close().catch(() => undefined);
  }
}
