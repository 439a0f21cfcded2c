import { describeThrown, fromPlainError, type CoterieError } from '@coterie/errors';
import { backUp, type BackupOptions, type BackupReport } from '../backup/back-up.js';
import type { ByteSink } from '../backup/byte-streams.js';
import {
  callControl,
  type CallOptions,
  type Kv,
  KvHandle,
  pacingRetries,
  type KvLimits,
  type Logger,
} from '@coterie/kv';
import type { LocalDiagnostics, LocalEngine } from './engine.js';

/** Why a store has stopped serving. */
export interface StoreClosed {
  readonly reason: 'closed' | 'failed';
  readonly error?: CoterieError;
}

/**
 * A single-process store without a cluster.
 *
 * An open store keeps the process alive (see `unref`). A failure never throws from a timer: it appears in `closed` and
 * in the next call's error.
 */
export interface KvStore extends Kv, AsyncDisposable {
  /** Resolves with the reason once this store has stopped serving. Never rejects. */
  readonly closed: Promise<StoreClosed>;
  /** Returns internal metrics for tests, benchmarks and support, such as the state hash, syncs and pending writes. */
  diagnostics(opts?: CallOptions): Promise<LocalDiagnostics>;
  /**
   * Writes a consistent online backup, at one revision, to a stream and ends the stream. It respects backpressure and
   * keeps one page in memory. On failure, the stream is destroyed.
   *
   * Restore it with `restoreStore` or `restoreBackup`. `docs/reference/file-formats.md` describes the format.
   *
   * @throws CoterieError ERR_STORAGE for a stream error; ERR_TIMEOUT, also if the stream accepts nothing for a minute;
   *   ERR_OVERLOADED if writes during the backup retain too much memory; ERR_ABORTED, ERR_CORRUPT, ERR_CLOSED
   */
  backup(to: ByteSink, opts?: BackupOptions): Promise<BackupReport>;
  /**
   * Runs the `onClose` hooks, finishes pending writes, and releases the directory. It writes a checkpoint first, so the
   * next start has nothing to replay. Always resolves within `closeTimeoutMs`. Idempotent.
   */
  close(): Promise<void>;
  /** Makes the open store keep the process alive (the default). */
  ref(): this;
  /**
   * Lets the process exit while the store is open, once no call is pending. Watches and lease renewals do not count as
   * pending calls.
   */
  unref(): this;
}

/** What a handle needs besides the engine. */
export interface LocalStoreParts {
  readonly engine: LocalEngine;
  readonly limits: Partial<KvLimits>;
  readonly closeTimeoutMs: number;
  readonly logger: Logger;
  /** Sets whether the store keeps the process alive. */
  keepAlive(on: boolean): void;
}

/** The application's handle. Every call goes through the engine interface. */
export class LocalStore extends KvHandle implements KvStore {
  readonly closed: Promise<StoreClosed>;
  readonly #parts: LocalStoreParts;

  constructor(parts: LocalStoreParts) {
    const { engine, limits, closeTimeoutMs, logger } = parts;
    super(engine, {
      limits,
      closeTimeoutMs,
      logger,
      onHandlerError: (error) =>
        logger.error({ warning: 'HANDLER', error: describeThrown(error) }, 'an onClose handler failed'),
      keepAlive: (on) => parts.keepAlive(on),
      closeEngine: () => engine.close(null, {}),
    });
    this.#parts = parts;
    this.closed = parts.engine.stopped(null, {}).then(
      ({ reason, error }): StoreClosed => (error === undefined ? { reason } : { reason, error: fromPlainError(error) }),
      () => ({ reason: 'closed' as const }),
    );
  }

  diagnostics(opts?: CallOptions): Promise<LocalDiagnostics> {
    return pacingRetries(this, () => this.#parts.engine.diagnostics(null, callControl(opts)));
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
}
