import type { Action, Call, Connection, Request } from './command.js';
import { checkCommandLine, parseCommandLine, unknownCommand, type CommandLine } from './command-line.js';
import { findCommand } from './command-table.js';
import { exitCodes, printError, report } from './errors.js';
import { helpPage, overview } from './help.js';
import { Output } from './output.js';
import { explainTimeout } from './quorum.js';
import { keepPipesBlocking } from './system-process.js';

/** The installed command. */
export interface Executable {
  /** The path of its file. */
  readonly script: string;
  readonly version: () => string;
}

/** Runs the command line of this process, and sets its exit code. */
export async function runCommandLine(executable: Executable): Promise<void> {
  const line = parseCommandLine(process.argv.slice(2));
  if (line.program.length > 0) keepPipesBlocking();
  // A closed stderr must not crash the process, which may hold a lock.
  process.stderr.on('error', () => undefined);
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // A reader that exits early, such as `head`, is not an error. A full disk is.
    if (error.code === 'EPIPE' || process.exitCode === exitCodes.unavailable) return;
    printError(`the output is incomplete: ${error.message}`);
    process.exitCode = exitCodes.unavailable;
  });
  const exitCode = await main(line, executable);
  process.exitCode ??= exitCode;
}

async function main(line: CommandLine, { script, version }: Executable): Promise<number> {
  const { command } = line;
  if (command === undefined || command === 'help') return showHelp(line, version);
  const spec = findCommand(command);
  if (spec === undefined) return rejectCommand(command);
  try {
    const checked = checkCommandLine(command, spec, line);
    return checked === 'help' ? print(helpPage(spec)) : await runCommand(checked.action, checked.request, script);
  } catch (error) {
    return report(error, command);
  }
}

/** Runs a command and closes its connection. @returns the exit code */
async function runCommand(action: Action, request: Request, script: string): Promise<number> {
  let connection: Promise<Connection> | undefined;
  let established: Connection | undefined;
  const open = async (keepAliveMs?: number): Promise<Connection> => {
    const { connectWith } = await import('./connection.js');
    const client = await connectWith(request.options, keepAliveMs);
    return (established = { client, kv: client.withEncoding({ key: 'bytes', value: 'bytes' }) });
  };
  const command = await action.load();
  const out = new Output(request.options.json === true);
  try {
    // A call after a failed attempt tries again.
    const connect: Call['connect'] = (keepAliveMs) =>
      (connection = connection?.catch(() => open(keepAliveMs)) ?? open(keepAliveMs));
    return (await command({ ...request, out, script, connect })) ?? exitCodes.success;
  } catch (error) {
    throw established === undefined ? error : await explainTimeout(established.client, error);
  } finally {
    // The result is already decided, and a session that cannot be closed expires.
    await established?.client.close().catch(() => undefined);
  }
}

function showHelp({ command, operands: [topic], options }: CommandLine, version: () => string): number {
  if (topic !== undefined && topic !== 'help') {
    const spec = findCommand(topic);
    return spec === undefined ? rejectCommand(topic) : print(helpPage(spec));
  }
  if (command === 'help' || options.some(({ name }) => name === 'help')) return print(overview());
  if (options.some(({ name }) => name === 'version')) return print(`${version()}\n`);
  process.stderr.write(overview());
  return exitCodes.usage;
}

function rejectCommand(command: string): number {
  const { error, suggestion } = unknownCommand(command);
  const exitCode = report(error, suggestion);
  if (suggestion === undefined) process.stderr.write(`\n${overview()}`);
  return exitCode;
}

function print(text: string): number {
  process.stdout.write(text);
  return exitCodes.success;
}
