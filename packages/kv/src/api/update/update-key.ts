import { CoterieError, invariant } from '@coterie/errors';
import type { RawEntry } from '../../command/operation.js';
import type { CallControl, KvEngine } from '../../engine/engine.js';
import type { BinaryKey } from '../../command/binary-key.js';
import { throwIfAborted } from '../options/call-control.js';
import type { Updated } from '../kv.js';
import { beforeSending, notSent } from '../outcome.js';
import type { Pacer } from '../runtime/pacing.js';
import { updateLoop, type Seen, type UpdateFn, type UpdateSteps } from './update-loop.js';
import type { ViewCodec } from '../encoding/view-codec.js';
import { inTurn } from './update-turns.js';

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

/** Runs `update` against an engine. */
export function updateKey(context: UpdateContext, call: UpdateCall): Promise<Updated<unknown>> {
  const { engine, codec, pacer, random } = context;
  const { key, control } = call;
  const left = deadline(control, pacer);
  const steps: UpdateSteps = {
    async read() {
      try {
        return seenBy(codec, await engine.get({ consistency: 'linearizable', key }, left()));
      } catch (error) {
        throw notSent(error);
      }
    },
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
  const turn = { ...control, store: codec.store, key, clock: pacer.clock };
  return inTurn(
    turn,
    () => steps.read(),
    () => updateLoop(steps, call.fn, call.attempts),
  );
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
