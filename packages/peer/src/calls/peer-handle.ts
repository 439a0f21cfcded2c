import { fromPlainError, hasCode } from '@coterie/errors';
import {
  callControl,
  KvHandle,
  onceAborted,
  options,
  pacingRetries,
  placeOf,
  recipeMeterOf,
  signalOf,
  type CallControl,
  type CallOptions,
  type CreateKvOptions,
  type EndlessOptions,
  type KvLimits,
} from '@coterie/kv';
import { backUp } from '@coterie/mvcc/parts';
import type { BackupOptions, BackupReport, ByteSink } from '@coterie/mvcc';
import { memberCalls, transferRequest } from '@coterie/session';
import type { Engine, PeerDiagnostics, PeerStatus } from '../api/engine.js';
import type { Members, Peer, PeerClosed, Quotas } from '../api/peer.js';
import type { PeerMetrics } from '../api/metrics.js';
import { describe } from '../metrics/catalog.js';
import { recipeReadings } from '../metrics/recipe-readings.js';
import { quotaCalls } from './quota-calls.js';
import { publishCommits } from './trace-calls.js';

/** The dependencies of a {@link PeerHandle}. */
export interface HandleParts {
  readonly name: string;
  readonly engine: Engine;
  readonly limits: Partial<KvLimits>;
  readonly closeTimeoutMs: number;
  /** The status to report until the engine publishes one. */
  readonly initial: PeerStatus;
  readonly onHandlerError: (error: unknown) => void;
  /** Replaces the system's time and event loop. */
  readonly kv?: CreateKvOptions;
  /** Sets whether the peer keeps the process alive. */
  keepAlive(on: boolean): void;
}

/** The `Peer` that an application holds. All its calls cross the engine boundary. */
export class PeerHandle extends KvHandle implements Peer {
  readonly name: string;
  readonly closed: Promise<PeerClosed>;
  readonly members: Members;
  readonly quotas: Quotas;
  readonly #parts: HandleParts;
  #status: PeerStatus;
  /** Runs between the `onClose` hooks and the engine's close. Never rejects. */
  #beforeStop: (() => Promise<void>) | undefined;
  #leaving: Promise<void> | undefined;

  constructor(parts: HandleParts) {
    const { engine, limits, closeTimeoutMs, onHandlerError } = parts;
    super(engine, {
      ...parts.kv,
      limits,
      member: parts.name,
      closeTimeoutMs,
      onHandlerError,
      keepAlive: (on) => parts.keepAlive(on),
      closeEngine: async () => {
        await this.#beforeStop?.();
        await engine.close(null, {});
        this.#status = { ...this.#status, state: 'closed' };
      },
    });
    this.#parts = parts;
    this.#status = parts.initial;
    this.name = parts.name;
    const failure = new AbortController();
    this.lifecycle.failed = failure.signal;
    this.closed = parts.engine.stopped(null, {}).then(
      ({ reason, error: plain }): PeerClosed => {
        if (plain === undefined) return { reason };
        const error = fromPlainError(plain);
        // First, so that an application that closes the peer now cannot hide the cause from the recipes' waits.
        failure.abort(error);
        return { reason, error };
      },
      () => ({ reason: 'closed' as const }),
    );
    this.members = memberCalls({
      members: (request, control) => pacingRetries(this, () => engine.members(request, control)),
      changeMembers: (request, control) =>
        pacingRetries(this, () => this.hold.during(engine.changeMembers(request, control))),
    });
    this.quotas = quotaCalls({
      write: (request, control) => pacingRetries(this, () => this.hold.during(engine.write(request, control))),
      quotas: (request, control) => pacingRetries(this, () => this.hold.duringRead(engine.quotas(request, control))),
    });
    void this.#follow();
    void publishCommits(engine);
  }

  ready(opts?: CallOptions): Promise<void> {
    return pacingRetries(this, async () => {
      // This waits for other peers, so it has no default timeout.
      this.#status = await this.#parts.engine.ready(null, { timeoutMs: 0, ...callControl(opts) });
    });
  }

  status(): PeerStatus {
    return this.#status;
  }

  async *statusChanges(opts?: EndlessOptions): AsyncIterableIterator<PeerStatus> {
    const signal = signalOf(options(opts, 'statusChanges')?.signal);
    const stream = this.#parts.engine.statuses(null);
    const stop = (): void => stream.close();
    const unlisten = signal === undefined ? undefined : onceAborted(signal, stop);
    try {
      while (signal?.aborted !== true) {
        const next = await stream.next();
        if (next === undefined) {
          // A loop that starts again on a closed peer must yield.
          await new Promise<void>((resolve) => placeOf(this).scheduler!.defer(resolve));
          return;
        }
        yield* next;
      }
    } finally {
      unlisten?.();
      stream.close();
    }
  }

  transferLeadership(opts?: CallOptions & { to?: string | undefined }): Promise<void> {
    return pacingRetries(this, async () => {
      const request = transferRequest(opts);
      const control = callControl(opts, 'transferLeadership');
      await this.hold.during(this.#parts.engine.transferLeadership(request, control));
    });
  }

  leave(opts?: CallOptions): Promise<void> {
    return pacingRetries(this, async () => {
      const control = callControl(opts);
      this.#leaving ??= this.hold.during(this.#leave(control));
      try {
        await this.#leaving;
      } catch (error) {
        this.#leaving = undefined;
        throw error;
      }
    });
  }

  backup(to: ByteSink, opts?: BackupOptions): Promise<BackupReport> {
    return pacingRetries(this, () => {
      const open: Parameters<typeof backUp>[0] = (request) => {
        this.lifecycle.assertOpen();
        return this.#parts.engine.backup(request);
      };
      return this.hold.during(backUp(open, to, opts));
    });
  }

  metrics(opts?: CallOptions): Promise<PeerMetrics> {
    return pacingRetries(this, async () => {
      const [control, meter] = [callControl(opts), recipeMeterOf(placeOf(this).store)];
      const { flush } = meter;
      if (flush !== undefined) await flush();
      const ofEngine = await this.hold.duringRead(this.#parts.engine.metrics(null, control));
      return flush ? ofEngine : { ...ofEngine, metrics: describe(recipeReadings(meter), ofEngine.metrics) };
    });
  }

  diagnostics(opts?: CallOptions): Promise<PeerDiagnostics> {
    return pacingRetries(this, () => this.#parts.engine.diagnostics(null, callControl(opts)));
  }

  /** Only the demotion can be refused, so it comes before the hooks, which cannot be undone. */
  async #leave(control: CallControl): Promise<void> {
    const { engine, name } = this.#parts;
    const leave = (): Promise<null> => engine.leave(null, control);
    try {
      await engine.changeMembers({ kind: 'demote', name, leaving: true }, control);
    } catch (error) {
      if (hasCode(error, 'ERR_REMOVED')) return this.close();
      throw error;
    }
    let removal: Promise<null> | undefined;
    this.#beforeStop = async () => {
      removal = leave();
      await removal.catch(() => undefined);
    };
    await this.close();
    // A concurrent `close()` may have passed that step already. The engine then rejects with ERR_CLOSED.
    await (removal ?? leave());
  }

  async #follow(): Promise<void> {
    const stream = this.#parts.engine.statuses(null);
    try {
      for (;;) {
        const next = await stream.next();
        if (next === undefined) return;
        this.#status = next.at(-1)!;
      }
    } catch {
      // The engine has stopped. Its last status remains.
    }
  }
}

/** An application's own engine may lack the membership calls. */
