import { CoterieError } from '@coterie/errors';
import type { EngineStream, IterateRequest, KvEngine } from '../engine/engine.js';
import type { RawEntry } from '../command/operation.js';
import { throwIfAborted } from './options/call-control.js';
import type { Entry } from './entry.js';
import type { CloseListener, KvLifecycle } from './runtime/lifecycle.js';
import type { Pacer } from './runtime/pacing.js';
import type { Refusals } from './runtime/refusals.js';
import { onceAborted } from './runtime/abort-listeners.js';
import { onceUnreachable } from './runtime/unreachable.js';
import type { ViewCodec } from './encoding/view-codec.js';

/** What an iteration or a watch needs from its store. */
export interface IterateContext {
  readonly engine: KvEngine;
  readonly lifecycle: KvLifecycle;
  readonly pacer: Pacer;
  readonly refusals: Refusals;
  readonly codec: ViewCodec;
}

/** Ends a running iteration. Unset before the iteration starts and after it ends. */
interface Running {
  end?: (() => void) | undefined;
}

/**
 * Reads entries in pages, and decodes each one on demand.
 *
 * Unlike a watch, it throws when it is stopped from outside, so a normal end means that the last key was reached.
 *
 * @param request built when the iteration was created; the first `next` throws its validation error
 * @param limit counted here, because an engine's stream has none
 */
export function iterateEntries(
  context: IterateContext,
  request: () => IterateRequest,
  signal: AbortSignal | undefined,
  limit = Infinity,
): AsyncGenerator<Entry<unknown, unknown>, undefined> {
  const running: Running = {};
  const entries = generate(context, request, signal, limit, running);
  endWith(entries, running);
  return entries;
}

/** In a function of its own, whose closure does not hold the iteration. */
function endWith(entries: object, running: Running): void {
  onceUnreachable(entries, () => running.end?.());
}

async function* generate(
  { engine, lifecycle, pacer, refusals, codec }: IterateContext,
  request: () => IterateRequest,
  signal: AbortSignal | undefined,
  limit: number,
  running: Running,
): AsyncGenerator<Entry<unknown, unknown>, undefined> {
  const { turn } = refusals;
  let stream: EngineStream<RawEntry>;
  try {
    const checked = request();
    throwIfAborted(signal);
    lifecycle.assertOpen();
    stream = engine.iterate(checked);
  } catch (error) {
    return refusals.fail(error, turn);
  }
  const ending: CloseListener = { storeClosed: () => stream.close() };
  lifecycle.enter(ending);
  // An abort cannot rely on the finalizer: the stack trace of its reason may retain the iteration.
  const unlisten = signal === undefined ? undefined : onceAborted(signal, () => running.end?.());
  running.end = () => {
    running.end = undefined;
    unlisten?.();
    lifecycle.leave(ending);
    stream.close();
  };
  try {
    for (let left = limit; ;) {
      const page = await nextPage(stream, lifecycle, signal);
      if (page === undefined) return undefined;
      for (const raw of page) {
        const pause = pacer.pause();
        if (pause !== undefined) await pause;
        throwIfAborted(signal);
        yield codec.entry(raw);
        if (--left === 0) return undefined;
      }
    }
  } catch (error) {
    return await refusals.fail(error, turn);
  } finally {
    running.end?.();
  }
}

async function nextPage(
  stream: EngineStream<RawEntry>,
  lifecycle: KvLifecycle,
  signal: AbortSignal | undefined,
): Promise<readonly RawEntry[] | undefined> {
  const page = await stream.next();
  if (page !== undefined) return page;
  throwIfAborted(signal);
  if (lifecycle.closed) throw new CoterieError('ERR_CLOSED', { message: 'the store was closed before the last key' });
  return undefined;
}
