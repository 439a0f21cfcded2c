import { CoterieError, hasCode } from '@coterie/errors';
import {
  callControl,
  connectEngine,
  onceAborted,
  options,
  ProcessHold,
  signalOf,
  type CallControl,
  type CallOptions,
  type EndlessOptions,
  type EngineConnection,
  type EngineStream,
  type Surface,
  type RecipeMeter,
} from '@coterie/kv';
import { backUp } from '@coterie/mvcc/parts';
import type { BackupOptions, BackupReport, ByteSink } from '@coterie/mvcc';
import { Deadlines, memberSurface, remaining, withOutcome, type MemberEngine } from '@coterie/session';
import { clearTimeout, monotonicNow, pause, setTimeout, SystemClock, systemRandom, timerMsMax } from '@coterie/system';
import { LocalDialler, type ExpectedPeer } from '@coterie/transport-ws/local';
import type { PeerDiagnostics, PeerStatus } from '../api/engine.js';
import type { PeerMetrics } from '../api/metrics.js';
import type { Quotas } from '../api/peer.js';
import { hostSurface, type HostEngine } from './host-calls.js';
import { RecipeReporter } from '../metrics/recipe-report.js';
import { closedError } from '../replica/peer-errors.js';
import { deferredStream } from './deferred-stream.js';
import { quotaCalls } from './quota-calls.js';

type Host = HostEngine & MemberEngine;

/** The dependencies of a {@link HostedMember}. */
export interface HostedMemberParts {
  readonly dataDir: string;
  readonly expected: ExpectedPeer;
  readonly requestTimeoutMs: number;
  /** This process's recipes, which are reported to the host. */
  readonly meter?: RecipeMeter | undefined;
  /** Why no process hosts the peer, if that is known. */
  whyUnhosted(): string | undefined;
}

const redialMs = 25;
/** The host's own timeout names the cause, so its answer is awaited for this much longer. */
const answerMs = 150;
/** How often the recipes' metrics are reported, and the longest wait for a report outside a call. */
const reportMs = 1_000;

/**
 * The calls on a shared peer's own member, in whichever process hosts it. They have a connection of their own, because
 * the one for keys moves to other members.
 */
export class HostedMember {
  readonly quotas: Quotas;
  readonly #parts: HostedMemberParts;
  readonly #dialler: LocalDialler;
  readonly #deadlines: Deadlines;
  readonly #hold = new ProcessHold();
  readonly #closing = new AbortController();
  readonly #reporter: RecipeReporter | undefined;
  #reportTimer: NodeJS.Timeout | undefined;
  #connection: Promise<EngineConnection<Host>> | undefined;

  constructor(parts: HostedMemberParts) {
    const clock = new SystemClock();
    clock.unref();
    this.#parts = parts;
    this.#deadlines = new Deadlines(clock);
    this.#dialler = new LocalDialler({ ...parts, keepAliveMs: timerMsMax });
    this.#hold.storeHolds(false);
    this.quotas = quotaCalls({
      quotas: (_, control) => this.#held('quotas', control, (host, left) => host.quotas(null, left)),
      write: (request, control) => {
        let sent = 0;
        // It sets an absolute value, so it can be repeated after a takeover.
        const written = this.#held('quotas', control, (host, left) => (sent++, host.writeQuota(request, left)));
        return written.catch((error: unknown) => {
          const outcome = sent === 0 ? 'not-applied' : sent === 1 ? (error as CoterieError).outcome : undefined;
          throw withOutcome(error as CoterieError, outcome ?? 'unknown');
        });
      },
    });
    if (parts.meter === undefined) return;
    this.#reporter = new RecipeReporter(parts.meter, systemRandom.nextInt(2 ** 47).toString(36));
    parts.meter.flush = () => this.flush(reportMs);
    this.#reportLater();
  }

  /** Reports the recipes' metrics, if a host answers in time. Never rejects. */
  async flush(withinMs: number): Promise<void> {
    await this.#hold.during(this.#deadlines.within(this.#report(), Math.max(1, Math.min(withinMs, reportMs))));
  }

  /** The timer starts after the answer, so reports do not pile up in front of a stalled host. */
  #reportLater(): void {
    if (this.#closing.signal.aborted) return;
    this.#reportTimer = setTimeout(() => void this.#report().then(() => this.#reportLater()), reportMs).unref();
  }

  /** What fails here goes out with the next report. */
  async #report(): Promise<void> {
    if (this.#closing.signal.aborted) return;
    await (this.#connection ??= this.#dial()).then(({ engine }) => this.#reporter?.send(engine)).catch(String);
  }

  async ready(opts?: CallOptions): Promise<void> {
    await this.#call('ready', { timeoutMs: 0, ...callControl(opts) }, (host, left) => host.ready(null, left));
  }

  async status(opts?: CallOptions): Promise<PeerStatus> {
    return this.#held<object>('status', callControl(opts), (host, left) =>
      host.status(null, left),
    ) as Promise<PeerStatus>;
  }

  async metrics(opts?: CallOptions): Promise<PeerMetrics> {
    return this.#held('metrics', callControl(opts), async (host, left) => {
      await this.#report();
      return host.metrics(null, left);
    });
  }

  async diagnostics(opts?: CallOptions): Promise<PeerDiagnostics> {
    return this.#held('diagnostics', callControl(opts), (host, left) => host.diagnostics(null, left));
  }

  /** A backup cannot continue on the next host, so it fails if it has begun. */
  backup(to: ByteSink, opts?: BackupOptions): Promise<BackupReport> {
    const open: HostEngine['backupChunks'] = (request) =>
      this.#stream('backup', {}, (host) => host.backupChunks(request));
    return this.#hold.during(backUp(open, to, opts)).catch((cause: unknown) => {
      if (!this.#isTakeover(cause)) throw cause;
      const message = 'the host of the shared peer stopped during the backup: start it again';
      throw new CoterieError('ERR_NO_LEADER', { message, cause });
    });
  }

  async *statusChanges(opts?: EndlessOptions): AsyncIterableIterator<PeerStatus> {
    const signal = signalOf(options(opts, 'statusChanges')?.signal);
    while (signal?.aborted !== true && !this.#closing.signal.aborted) {
      const stream = this.#stream('statusChanges', { timeoutMs: 0 }, (host) => host.statuses(null));
      const unlisten = signal && onceAborted(signal, () => stream.close());
      try {
        for (let next = await stream.next(); next !== undefined; next = await stream.next())
          yield* next.filter(({ state }) => state !== 'closed');
      } catch (error) {
        if (!hasCode(error, 'ERR_CLOSED') && !hasCode(error, 'ERR_ABORTED')) throw error;
      } finally {
        unlisten?.();
        stream.close();
      }
      await pause(redialMs);
    }
    if (this.#closing.signal.aborted) await pause(0);
  }

  close(): void {
    this.#closing.abort();
    clearTimeout(this.#reportTimer);
    void this.#connection?.then((connection) => connection.close(), String);
    this.#dialler.close();
    this.#hold.storeHolds(true);
  }

  /** The first page is part of the call, which waits for a host. */
  #stream<T>(what: string, control: CallControl, open: (host: Host) => EngineStream<T>): EngineStream<T> {
    return deferredStream((signal) =>
      this.#call(what, { ...control, signal }, async (host) => {
        const stream = open(host);
        onceAborted(signal, () => stream.close());
        const first = [await stream.next()];
        return { next: async () => (first.length > 0 ? first.pop() : stream.next()), close: () => stream.close() };
      }),
    );
  }

  #held<T>(what: string, control: CallControl, ask: (host: Host, left: CallControl) => Promise<T>): Promise<T> {
    return this.#hold.during(this.#call(what, control, ask));
  }

  /** Repeats a call until a host has answered it. */
  async #call<T>(what: string, control: CallControl, ask: (host: Host, left: CallControl) => Promise<T>): Promise<T> {
    // A loop that retries on a closed member must let the event loop run.
    if (this.#closing.signal.aborted) await pause(0);
    const [begunMs, { timeoutMs = this.#parts.requestTimeoutMs }] = [monotonicNow(), control];
    const call = { isOver: false, isAnswered: false };
    const repeat = async (): Promise<T> => {
      for (;;) {
        if (this.#closing.signal.aborted) throw closedError();
        try {
          const { engine } = await (this.#connection ??= this.#dial());
          if (call.isOver) throw closedError();
          return await ask(engine, remaining(control, timeoutMs, monotonicNow() - begunMs));
        } catch (error) {
          call.isAnswered = error instanceof CoterieError && !this.#isTakeover(error);
          if (call.isAnswered || call.isOver) throw error;
        }
        await pause(redialMs, { ref: false });
      }
    };
    let answer: Promise<T> | undefined;
    const wait = (ms: number): Promise<T> =>
      this.#deadlines.race(what, { ...control, timeoutMs: ms }, 0, () => (answer ??= repeat()));
    try {
      // Two waits, because a blocked event loop would use up a single one before the answer is read.
      return await wait(timeoutMs).catch((error: unknown) => {
        if (hasCode(error, 'ERR_TIMEOUT')) return wait(answerMs);
        throw error;
      });
    } catch (cause) {
      if (call.isAnswered || !hasCode(cause, 'ERR_TIMEOUT')) throw cause;
      const why = this.#parts.whyUnhosted() ?? 'the host of the shared peer has not answered';
      throw new CoterieError('ERR_TIMEOUT', {
        message: `${what} did not finish within ${timeoutMs} ms: ${why}`,
        cause,
      });
    } finally {
      call.isOver = true;
    }
  }

  #isTakeover(error: unknown): boolean {
    return hasCode(error, 'ERR_CLOSED') && !this.#closing.signal.aborted;
  }

  #dial(): Promise<EngineConnection<Host>> {
    const surface = { ...memberSurface, ...hostSurface } as Surface<Host>;
    // Through the socket even in the host: these calls are rare, and a backup's buffers go to the application.
    const dialed = this.#dialler.dial(this.#closing.signal, '').then((to) => connectEngine<Host>(to.port, { surface }));
    void dialed.then(({ closed }) => closed, String).then(() => (this.#connection = undefined));
    return dialed;
  }
}
