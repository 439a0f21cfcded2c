import { CoterieError, hasCode } from '@coterie/errors';
import type { Consistency, EngineStream } from '@coterie/kv';
import { replicatedLimits, type WriteResult } from '@coterie/kv/commands';
import type { SessionEvent } from '@coterie/session';
import { sample, type Readings } from './catalog.js';

/** These series exist from the start, because `increase()` cannot see the first event of a new series. */
const commonFailures = ['ERR_NO_LEADER', 'ERR_TIMEOUT', 'ERR_OVERLOADED', 'ERR_NO_SPACE'];

const byConsistency = (): Record<Consistency, number> => ({ linearizable: 0, serializable: 0, lease: 0 });

/** Counts the reads and writes that one peer serves. */
export class CallMeter {
  readonly gets = byConsistency();
  readonly ranges = byConsistency();
  iterations = 0;
  /** Receives the error of each failed read and write before its caller does. */
  onFailure?: (error: unknown) => void;
  #readFailures = 0;
  #applied = 0;
  /** By error code, of which there is a fixed set. */
  readonly #failed = new Map(commonFailures.map((code) => [code, 0]));

  /** Counts a write of this process, and passes its result on. */
  readonly countApplied = (result: WriteResult): WriteResult => {
    this.#applied++;
    return result;
  };

  /** Counts a write of this process, and throws its error on. */
  readonly countFailed = (error: unknown): never => {
    this.onFailure?.(error);
    this.#fail(error instanceof CoterieError ? error.code : 'other');
    throw error;
  };

  /** Like `countFailed`, for a write whose caller has a fallback below its feature level. */
  readonly countFailedOptional = (error: unknown): never => {
    if (hasCode(error, 'ERR_FEATURE_LEVEL')) throw error;
    return this.countFailed(error);
  };

  /** A read that its caller has cancelled is not a failure. */
  countReadFailure(error: unknown): void {
    this.onFailure?.(error);
    if (!hasCode(error, 'ERR_ABORTED')) this.#readFailures++;
  }

  /** Counts the writes of a remote client as their outcomes are sent to it. */
  countOutcomes(stream: EngineStream<SessionEvent>): EngineStream<SessionEvent> {
    let session = 0;
    // A resent write is answered again, and a forbidden one is also settled as a no-op. Each counts once.
    let settled = 0;
    const forbidden = new Set<number>();
    const count = (event: SessionEvent): void => {
      if (event.kind !== 'settled' && event.kind !== 'forbidden') return;
      if (event.session !== session) {
        [session, settled] = [event.session, 0];
        forbidden.clear();
      }
      if (event.sequence <= settled) return;
      if (event.kind === 'forbidden') {
        if (!forbidden.has(event.sequence)) this.#fail(event.error.code);
        if (forbidden.size < replicatedLimits.openOperations) forbidden.add(event.sequence);
        return;
      }
      settled = event.sequence;
      if (forbidden.delete(settled) || typeof event.outcome === 'string') return;
      if ('code' in event.outcome) this.#fail(event.outcome.code);
      else this.#applied++;
    };
    return {
      next: async () => {
        const batch = await stream.next();
        batch?.forEach(count);
        return batch;
      },
      close: () => stream.close(),
    };
  }

  read(): Readings {
    const reads = (operation: string, counts: Partial<Record<Consistency, number>>): ReturnType<typeof sample>[] =>
      Object.entries(counts).map(([consistency, count]) => sample(count, { operation, consistency }));
    return {
      coterie_proposals_total: [
        sample(this.#applied, { result: 'applied' }),
        ...[...this.#failed].map(([code, count]) => sample(count, { result: code.replace(/^ERR_/, '').toLowerCase() })),
      ],
      coterie_reads_total: [
        ...reads('get', this.gets),
        ...reads('range', this.ranges),
        ...reads('iterate', { linearizable: this.iterations }),
      ],
      coterie_read_failures_total: [sample(this.#readFailures)],
    };
  }

  #fail(code: string): void {
    this.#failed.set(code, (this.#failed.get(code) ?? 0) + 1);
  }
}
