import { onStopRequest, stopSignals, timerMsMax } from '@coterie/system';
import { invalid } from '@coterie/errors';
import { checkOptionNames, guardedLogger, loggerFor, shown, type Logger } from '@coterie/kv';
import { CloseInOrder, defaultDownloadMs, defaultDrainMs, lateRemedy } from './close-in-order.js';
import type { Closing } from './close-thing.js';
import { endBySignal } from './end-process.js';
import os from 'node:os';

/** Options of {@link closeOnSignals}. */
export interface CloseOnSignalsOptions {
  /** The signals to handle. Default: SIGTERM and SIGINT, and on Windows also SIGBREAK and SIGHUP. */
  signals?: readonly NodeJS.Signals[] | undefined;
  /**
   * After this many ms, the signal is raised again even if closing is unfinished. Default 10,000. `Infinity` disables
   * the timeout.
   */
  timeoutMs?: number | undefined;
  /**
   * How long this call waits for kept-alive connections to receive `Connection: close`, in ms. Default 500. At most a
   * quarter of `timeoutMs` is used. With 0, closing starts at the signal, and this call's servers work as usual until
   * their turn. A request that is on its way then may be reset.
   */
  drainMs?: number | undefined;
  /**
   * How long a server that has stopped listening keeps sending each response that has ended, in ms. Default 1,000.
   * Later items wait meanwhile. Even with `Infinity`, such downloads are cut off after 70 % of `timeoutMs`.
   */
  downloadMs?: number | undefined;
  /** Without a logger, problems that need an operator become process warnings. `false` turns those off. */
  logger?: Logger | false | undefined;
}

const known: Readonly<Record<keyof CloseOnSignalsOptions, true>> = {
  signals: true,
  timeoutMs: true,
  drainMs: true,
  downloadMs: true,
  logger: true,
};
const defaultTimeoutMs = 10_000;
/** The share of the timeout for closing in order. After it, everything still open is closed at once. */
const inOrderShare = 0.8;
/**
 * A repeated signal within this time counts as the same one. A terminal sends Ctrl-C to the whole process group, and
 * `npm run` also forwards it to its child.
 */
const sameSignalMs = 300;

/** The calls for one set of signals. They are global, because hot reload may load this module again. */
const groups = globalThis as unknown as Record<symbol, { lists: Set<CloseInOrder>; stopListening?: () => void }>;

/**
 * Graceful shutdown: on the first signal, closes `things` in order. It then removes its handlers and raises the signal
 * again, so the process exits with the platform's usual code. A second signal ends the process immediately.
 *
 * A store closes after all servers and queue workers, wherever they are listed, because closing releases its locks.
 *
 * If `close` takes a callback, as an HTTP server's does, the callback is awaited. A server that has only WebSockets
 * left does not delay the next item, so a peer can be listed after the server that it shares. Remaining sockets are
 * closed last. After 80 % of the timeout, everything still open is closed regardless of order.
 *
 * From the signal on, HTTP servers answer with `Connection: close`. They wait for up to `drainMs` in all, while a
 * kept-alive connection remains that had a request in the last second. So do the other items, except for queue workers
 * that no server precedes in their list. Prefer one list: servers, workers, store.
 *
 * A request counts as answered when its whole response has been sent, so a slow download delays the next item. It is
 * cut off after `downloadMs`, and at the latest after 70 % of the timeout.
 *
 * Calls with the same signals close their lists side by side, each with its own timeout. An item of several lists,
 * other than a server, is closed when all of them have reached it. The process ends when each list is closed or has
 * timed out.
 *
 * The application's own handlers for these signals keep working. They receive the signal again once everything is
 * closed, and then decide whether the process exits.
 *
 * Under PM2 with `shutdown_with_message` or `PM2_KILL_USE_MESSAGE`, the message `shutdown` counts as SIGINT.
 *
 * @returns a disposable that removes the handlers
 * @throws CoterieError ERR_INVALID_ARGUMENT for an item that cannot be closed, or an unknown or invalid option
 */
export function closeOnSignals(things: readonly Closing[], opts: CloseOnSignalsOptions = {}): Disposable {
  if (typeof opts !== 'object' || opts === null || Array.isArray(opts))
    throw invalid('opts', `must be an object such as { timeoutMs: 5000 }, or omitted, not ${shown(opts)}`);
  checkOptionNames('', opts, known);
  const signals = opts.signals ?? stopSignals;
  const timeoutMs = opts.timeoutMs ?? defaultTimeoutMs;
  const drainMs = opts.drainMs ?? defaultDrainMs;
  const downloadMs = opts.downloadMs ?? defaultDownloadMs;
  check(things, signals, timeoutMs, drainMs, downloadMs);
  const logger = opts.logger ? guardedLogger(opts.logger) : loggerFor(opts.logger === false ? false : undefined);
  const closing = new CloseInOrder(things, logger, timeoutMs, drainMs, downloadMs);
  const group = (groups[Symbol.for(`coterie.close-on ${[...signals].sort().join()}`)] ??= { lists: new Set() });
  group.lists.add(closing);
  let firstAtMs: number | undefined;
  let ending = false;
  const remove = (lists: Iterable<CloseInOrder>): void => {
    for (const list of lists) if (group.lists.delete(list)) list.stop();
    if (group.lists.size === 0) group.stopListening?.();
  };
  const end = (signal: NodeJS.Signals): void => {
    if (ending) return;
    ending = true;
    void endBySignal(signal, () => remove(group.lists));
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    if (firstAtMs !== undefined) {
      if (performance.now() - firstAtMs < sameSignalMs) return;
      const fields = { warning: 'FAULT', signal, remedy: 'Send one signal, and wait for the process to exit' };
      logger.warn(fields, 'received a second signal: exiting without waiting for closing to finish');
      end(signal);
      return;
    }
    firstAtMs = performance.now();
    logger.info({ signal }, 'closing');
    const lists = [...group.lists];
    CloseInOrder.reorder(lists);
    const barriers = CloseInOrder.barriers(lists);
    const drains = CloseInOrder.startDrains(lists);
    const workDone = CloseInOrder.workDone(lists);
    const open = new Set(lists);
    const run = async (list: CloseInOrder): Promise<void> => {
      const timers = [after(list.timeoutMs * inOrderShare, () => list.hurry())];
      const late = new Promise<void>((resolve) => timers.push(after(list.timeoutMs, resolve)));
      await Promise.race([list.run(barriers, drains, workDone).then(() => open.delete(list)), late]);
      for (const timer of timers) clearTimeout(timer);
    };
    void Promise.all(lists.map(run)).then(async () => {
      // A list that timed out on a shared resource ends just after the others.
      await new Promise((resolve) => setImmediate(resolve));
      for (const { timeoutMs } of ending ? [] : open)
        logger.warn({ warning: 'FAULT', signal, timeoutMs, remedy: lateRemedy }, 'closing took too long: exiting');
      // Node prints a process warning on the next tick.
      process.nextTick(end, signal);
    });
  };
  const stopListening = onStopRequest(signals, onSignal);
  group.stopListening?.();
  group.stopListening = stopListening;
  return { [Symbol.dispose]: () => remove([closing]) };
}

/** A delay beyond the timer's range never fires, but still keeps the process alive. */
function after(ms: number, work: () => void): NodeJS.Timeout {
  return ms > timerMsMax ? setInterval(() => undefined, timerMsMax) : setTimeout(work, ms);
}

function check(
  things: readonly Closing[],
  signals: readonly NodeJS.Signals[],
  timeoutMs: number,
  drainMs: number,
  downloadMs: number,
): void {
  if (!Array.isArray(things)) throw invalid('things', 'must be a list of the things to close, in order');
  for (const [i, thing] of things.entries()) {
    const { close, [Symbol.asyncDispose]: dispose } = (thing ?? {}) as { close?: unknown } & Partial<AsyncDisposable>;
    if (typeof close !== 'function' && typeof dispose !== 'function') throw invalid(`things[${i}]`, 'has no close()');
  }
  if (typeof timeoutMs !== 'number' || Number.isNaN(timeoutMs) || timeoutMs < 0) {
    throw invalid(
      'timeoutMs',
      `must be a non-negative number of ms, or Infinity for no timeout, not ${String(timeoutMs)}`,
    );
  }
  if (typeof drainMs !== 'number' || !(drainMs >= 0))
    throw invalid('drainMs', `must be a non-negative number of ms, or 0 for no drain, not ${shown(drainMs)}`);
  if (typeof downloadMs !== 'number' || !(downloadMs >= 0))
    throw invalid('downloadMs', `must be a non-negative number of ms, or Infinity, not ${shown(downloadMs)}`);
  if (!Array.isArray(signals)) throw invalid('signals', 'must be a list of signal names');
  for (const signal of signals as readonly NodeJS.Signals[]) {
    // Windows has fewer signals than a cross-platform program may list.
    const known = process.platform === 'win32' || Object.hasOwn(os.constants.signals, signal);
    if (!known) throw invalid('signals', `has '${signal}', which is not a signal`);
    if (signal === 'SIGKILL' || signal === 'SIGSTOP')
      throw invalid('signals', `has ${signal}, which no process can handle`);
  }
}
