import os from 'node:os';

/** Output that nobody takes is given up after this. */
const flushMs = 1000;
/** Handlers of others that take themselves off and send the signal again, as libraries do, have done so by then. */
const othersMs = 100;

/**
 * Lets the signal do its work: the process ends, and its parent sees by which signal.
 *
 * Where the application has handlers of its own they get the signal, and what becomes of the process is theirs to say.
 */
export async function endBySignal(signal: NodeJS.Signals, removeHandlers: () => void): Promise<void> {
  await Promise.race([
    Promise.all([written(process.stdout), written(process.stderr)]),
    new Promise((resolve) => setTimeout(resolve, flushMs)),
  ]);
  removeHandlers();
  process.kill(process.pid, signal);
  // Whoever comes here lives on: by the will of another handler, or because it is process 1 of a container, for which
  // the kernel drops every signal without a handler (pid_namespaces(7)).
  setImmediate(() => {
    if (!exitUnlessHandled(signal)) setTimeout(() => exitUnlessHandled(signal), othersMs);
  });
}

function exitUnlessHandled(signal: NodeJS.Signals): boolean {
  if (process.listenerCount(signal) > 0) return false;
  // What a shell makes of a process that a signal has ended.
  process.exit(128 + os.constants.signals[signal]);
}

function written(stream: NodeJS.WriteStream): Promise<void> {
  return new Promise((resolve) => {
    if (stream.writableLength === 0 || stream.destroyed) resolve();
    else stream.write('', () => resolve());
  });
}
