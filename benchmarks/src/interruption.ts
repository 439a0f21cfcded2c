/** npm passes Ctrl-C on, which the terminal has told everybody already: within this time both are one. */
const oneInterruptionMs = 1000;
/** As shells have it for a program that Ctrl-C ended. */
const interruptedCode = 130;

/** Ctrl-C, `kill` and a closed terminal. */
export const interruptingSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Fires on the first of these signals, for an orderly end. A later one ends the process at once. */
export function interruption(): AbortSignal {
  const interrupted = new AbortController();
  let at = 0;
  // Writes to a closed terminal or pipe fail, which must not stop the cleanup.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  for (const name of interruptingSignals) {
    process.on(name, () => {
      if (!interrupted.signal.aborted) {
        at = performance.now();
        interrupted.abort(new Error(`interrupted by ${name}`));
      } else if (performance.now() - at > oneInterruptionMs) {
        process.exit(interruptedCode);
      }
    });
  }
  return interrupted.signal;
}
