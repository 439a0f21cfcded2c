import { createWriteStream } from 'node:fs';
import { constants } from 'node:os';

export type Environment = Readonly<Record<string, string | undefined>>;

/** The environment of this process, which is part of a command line's input. */
export const environment: Environment = process.env;

/**
 * Replaces `process.stdout` and `process.stderr` with streams that leave their file descriptors unchanged.
 *
 * Node makes a pipe non-blocking when one of these properties is first read, which closing any socket does. The flag
 * applies to every process that shares the pipe, so writes of a locked command would fail with EAGAIN.
 */
export function keepPipesBlocking(): void {
  if (process.platform === 'win32') return;
  for (const [name, fd] of Object.entries({ stdout: 1, stderr: 2 }))
    Object.defineProperty(process, name, { value: createWriteStream('', { fd, autoClose: false }) });
}

/**
 * The signals that terminate a process by default and that Node can safely handle on this platform. A listener for
 * SIGSEGV, SIGBUS, SIGFPE or SIGILL would turn a real fault into an endless loop. Node ignores SIGPIPE and SIGXFSZ.
 */
export const terminatingSignals: readonly NodeJS.Signals[] = (
  [
    ...(['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGVTALRM', 'SIGPROF'] as const),
    ...(['SIGABRT', 'SIGTRAP', 'SIGSYS', 'SIGXCPU', 'SIGIO', 'SIGPWR', 'SIGSTKFLT', 'SIGBREAK'] as const),
  ] as const
).filter((name) => name in constants.signals);

/** The exit code by which shells report that a signal ended a process. */
export const exitCodeOfSignal = (name: NodeJS.Signals): number => 128 + constants.signals[name];

/** A request to stop, made with a signal. */
export interface Interruption extends Disposable {
  readonly signal: AbortSignal;
  /** 128 plus the signal's number. */
  readonly exitCode: number;
}

/** Catches the first of these signals, so that the command can clean up. A second one ends the process immediately. */
export function onInterruption(signals: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP']): Interruption {
  const abort = new AbortController();
  let exitCode = exitCodeOfSignal('SIGINT');
  const interrupt = (name: NodeJS.Signals): void => {
    exitCode = exitCodeOfSignal(name);
    stopListening();
    abort.abort();
  };
  const stopListening = (): void => {
    for (const name of signals) process.removeListener(name, interrupt);
  };
  for (const name of signals) process.on(name, interrupt);
  return {
    signal: abort.signal,
    get exitCode() {
      return exitCode;
    },
    [Symbol.dispose]: stopListening,
  };
}
