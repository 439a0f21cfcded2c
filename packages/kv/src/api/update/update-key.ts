import { CoterieError, invariant } from '@coterie/errors';
import type { RawEntry } from '../../command/operation.js';
import type { CallControl, KvEngine } from '../../engine/engine.js';
import type { BinaryKey } from '../../command/binary-key.js';
import { throwIfAborted } from '../options/call-control.js';
import type { Updated, UpdateOptions } from '../kv.js';
import { beforeSending, notSent } from '../outcome.js';
import type { Pacer } from '../runtime/pacing.js';
import { updateLoop, type Seen, type UpdateFn, type UpdateSteps } from './update-loop.js';
import type { ViewCodec } from '../encoding/view-codec.js';
import { inSharingTurn } from './update-turns.js';

/** What an update needs from its store. */
export interface UpdateContext {
  readonly engine: KvEngine;
  readonly pacer: Pacer;
  readonly codec: ViewCodec;
  /** Returns a number in [0, 1). */
  readonly random: () => number;
}
export interface UpdateCall {
  readonly key: BinaryKey;
  readonly fn: UpdateFn;
  readonly attempts: number;
  /** The lease options of the put. */
  readonly lease: { readonly lease?: number | 'keep'; readonly ttlMs?: number } | undefined;
  readonly control: CallControl;
}

/** How an update writes and retries. */
export type WriteSteps = Omit<UpdateSteps, 'read'>;

/** Names the method of {@link Updatable}. */
export const updateSymbol: unique symbol = Symbol.for('coterie.update');

/** A view that can run an update with the writes of a wrapper, such as a fenced view. */
export interface Updatable {
  [updateSymbol]?(key: unknown, fn: UpdateFn, opts: UpdateOptions, own: WriteSteps): Promise<Updated<unknown>>;
}

/** Runs `update` against an engine. */
export function updateKey(context: UpdateContext, call: UpdateCall, own?: WriteSteps): Promise<Updated<unknown>> {
  const { engine, codec, pacer, random } = context;
  const { key, control } = call;
  const left = deadline(control, pacer);
  const get = async (): ReturnType<KvEngine['get']> => {
    try {
      return await engine.get({ consistency: 'linearizable', key }, left());
    } catch (error) {
      throw notSent(error);
    }
  };
  const steps: WriteSteps = own ?? {
    async put(value, ifRevision) {
      const bytes = beforeSending(() => codec.value(value, 'fn'));
      const put = { kind: 'put', key, value: bytes, prev: false, ifRevision, ...call.lease } as const;
      const result = await engine.write(put, left());
      invariant(result.kind === 'put', 'the engine answers the operation that it was given', { got: result.kind });
      const { revision } = result;
      if (result.ok) return { revision };
      return { revision, refused: () => seenBy(codec, { revision, entry: result.current }) };
    },
    pause: (ms) => pacer.sleep(ms, control.signal),
    random,
  };
  const turn = { store: codec.store, key, clock: pacer.clock, ...control };
  return inSharingTurn(turn, get, (shared, number) => {
    const read = async (): Promise<Seen> => {
      // Without a request between them, the waiting updates would all decode and run in one event-loop iteration.
      if (shared.last !== undefined) await pacer.pause();
      // Throws after an abort or the deadline, also if no request is needed.
      left();
      // A read that began after this call is linearizable for it too. Each decodes a copy, which `fn` may modify.
      if (shared.last === undefined || shared.last.calls < number)
        shared.last = { calls: shared.calls, result: await get() };
      return seenBy(codec, shared.last.result);
    };
    const put: WriteSteps['put'] = (value, ifRevision) => {
      shared.last = undefined;
      return steps.put(value, ifRevision);
    };
    return updateLoop(
      { read, put, pause: (ms) => steps.pause(ms), random: () => steps.random() },
      call.fn,
      call.attempts,
    );
  });
}

function seenBy(
  codec: ViewCodec,
  { revision, entry }: { readonly revision: number; readonly entry?: RawEntry | undefined },
): Seen {
  return { revision, entry: entry === undefined ? undefined : beforeSending(() => codec.entry(entry)) };
}

/** `timeoutMs` covers the whole call, so each step gets the remaining time. */
export function deadline(control: CallControl, pacer: Pacer): () => CallControl {
  const { timeoutMs, signal } = control;
  const until = timeoutMs === undefined || timeoutMs === 0 ? undefined : pacer.now() + timeoutMs;
  return () => {
    beforeSending(() => throwIfAborted(signal));
    if (until === undefined) return control;
    const left = until - pacer.now();
    // Never pass 0, which means "no timeout" to the engine.
    if (left <= 0)
      throw new CoterieError('ERR_TIMEOUT', {
        message: `the call took longer than ${timeoutMs} ms`,
        outcome: 'not-applied',
      });
    return { signal, timeoutMs: left };
  };
}
