/** The signals that ask a process to stop. Windows has no SIGTERM, but reports Ctrl-Break and a closed console. */
export const stopSignals: readonly NodeJS.Signals[] =
  process.platform === 'win32' ? ['SIGTERM', 'SIGINT', 'SIGBREAK', 'SIGHUP'] : ['SIGTERM', 'SIGINT'];

/**
 * Node keeps a process alive while it has a listener for messages, unlike one for signals. These undocumented methods
 * take ours out of that count. `unref()` would override the application's listeners too.
 */
interface Channel {
  refCounted?(): void;
  unrefCounted?(): void;
}

/**
 * Listens for signals, and for the message `shutdown`, which PM2 sends in place of SIGINT with its option
 * `shutdown_with_message`, or any value in `PM2_KILL_USE_MESSAGE`. That is its only graceful stop on Windows.
 *
 * @returns a function that removes the listeners
 */
export function onStopRequest(
  signals: readonly NodeJS.Signals[],
  listener: (signal: NodeJS.Signals) => void,
): () => void {
  const onMessage = (message: unknown): void => {
    if (message === 'shutdown') listener('SIGINT');
  };
  for (const signal of signals) process.on(signal, listener);
  // PM2 passes its options in the environment. Elsewhere, a listener would consume the messages that arrive before the
  // application listens. PM2 reads `PM2_KILL_USE_MESSAGE` in its daemon, whose environment a process in fork mode need
  // not inherit, so the manual asks for it in both.
  const byMessage = process.env['shutdown_with_message'] === 'true' || Boolean(process.env['PM2_KILL_USE_MESSAGE']);
  let channel = byMessage ? (process.channel as Channel | undefined) : undefined;
  if (channel) process.on('message', onMessage);
  channel?.unrefCounted?.();
  return () => {
    for (const signal of signals) process.off(signal, listener);
    channel?.refCounted?.();
    channel = undefined;
    process.off('message', onMessage);
  };
}
