import { CoterieError, describeThrown, hasCode } from '@coterie/errors';
import { loggerFor } from '@coterie/kv';
import { tryHostPeer, type Peer } from '@coterie/peer';
import {
  clearInterval,
  clearTimeout,
  monotonicNow,
  pause,
  setInterval,
  setTimeout,
  timerMsMax,
  wallNow,
} from '@coterie/system';
import { LocalDialler, sameLock, type ExpectedPeer } from '@coterie/transport-ws/local';
import { holderOf, whyOnlyAttach } from './directory-users.js';
import type { SharedPeerOptions } from './shared-peer.js';

/** How often a process without a host looks for one, or tries the lock. */
const pollMs = 25;
/** A process leaves the lock to each newer one for this long, and to all of them for at most `headStartMsMax`. */
const headStartMs = 200;
const headStartMsMax = 1_000;
/** The wait after this process has failed to host the peer. It doubles while failures are less than a minute apart. */
const backoffMs = { first: 250, max: 5_000, reset: 60_000 };
/** How often the host checks that its directory still exists, and how long an open waits for another host. */
const lockCheckMs = { every: 1_000, wait: 5_000 };

/** One process's part in keeping a peer open: it hosts the peer, or stands by until the host is gone. */
export class Hosting {
  /** The options of the next takeover. */
  #options: SharedPeerOptions;
  peer: Peer | undefined;
  /** The member's name. If the options have none, the first host has generated it. */
  name: string | undefined;
  /** Why this process last failed to host the peer, until a process hosts it again. */
  fault: string | undefined;
  readonly #openedMs = wallNow();
  readonly #dialler: LocalDialler;
  readonly #closing = new AbortController();
  #running: Promise<void> | undefined;
  #dialError: NodeJS.ErrnoException | undefined;
  #whyOnlyAttach: string | undefined;
  #notBeforeMs = 0;
  #failure = { atMs: -Infinity, waitMs: 0 };
  /** Whether the lock of the latest host is still in the directory. */
  #locked = (): boolean => true;

  constructor(options: SharedPeerOptions, expected: ExpectedPeer) {
    this.#options = options;
    // The operating system reports the host's death, and a host that is only slow keeps the lock anyway.
    this.#dialler = new LocalDialler({ dataDir: options.dataDir, expected, keepAliveMs: timerMsMax });
  }

  /**
   * Resolves once this process or another one hosts the peer.
   *
   * @throws CoterieError ERR_DATA_DIR_IN_USE after `timeoutMs`; ERR_STORAGE for root; the errors of `openPeer`
   */
  async start(timeoutMs: number): Promise<void> {
    const sinceMs = monotonicNow();
    // Nothing else keeps the process alive yet.
    const hold = setTimeout(() => undefined, timerMsMax);
    try {
      let term = await this.#join();
      for (; term === undefined; term = await this.#join()) {
        if (this.#whyOnlyAttach !== undefined && monotonicNow() >= sinceMs + Math.min(timeoutMs, lockCheckMs.wait))
          throw new CoterieError('ERR_STORAGE', { message: this.#whyOnlyAttach });
        if (monotonicNow() >= sinceMs + timeoutMs) {
          const cure = cureFor(this.#dialError, this.#options.dataDir);
          const message = `the data directory ${this.#options.dataDir} is in use by ${holderOf(this.#options.dataDir)}, which has not accepted a connection for ${timeoutMs} ms (${String(this.#dialError?.message)}). If that process is still starting, for example because it deletes very many expired keys, raise openTimeoutMs. Otherwise stop that process, or ${cure}`;
          throw new CoterieError('ERR_DATA_DIR_IN_USE', { message });
        }
        await pause(pollMs, { ref: false });
      }
      this.#running = this.#run(term.ended);
    } finally {
      clearTimeout(hold);
    }
  }

  /** For each further open in this process. Waits for the next host if the directory was replaced. Never rejects. */
  async reopen(options: SharedPeerOptions): Promise<void> {
    const { onHost } = this.#options;
    this.#options = { ...options, onHost: options.onHost ?? onHost };
    this.#checkLock();
    if (!this.#locked()) this.#notBeforeMs = 0;
    if (onHost === undefined && this.#locked()) this.#runHook();
    for (const untilMs = monotonicNow() + lockCheckMs.wait; !this.#locked() && monotonicNow() < untilMs;)
      await pause(pollMs);
    // No new host came, so the lock may only have been absent for a moment. Later opens must not wait again.
    if (this.peer === undefined && !this.#locked()) this.#locked = lockCheck(this.#options.dataDir);
  }

  /** Stops standing by, and closes the peer if this process hosts it. Resolves within `closeTimeoutMs`. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#dialler.close();
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise((resolve) => (timer = setTimeout(resolve, this.#options.closeTimeoutMs ?? 5_000)));
    await Promise.race([Promise.all([this.peer?.close(), this.#running]), late]);
    clearTimeout(timer);
  }

  async #run(first: Promise<void>): Promise<void> {
    await first.catch((error: unknown) => this.#failed(error));
    while (!this.#closing.signal.aborted) {
      try {
        await ((await this.#join())?.ended ?? pause(pollMs, { ref: false }));
      } catch (error) {
        this.#failed(error);
        await pause(pollMs, { ref: false });
      }
    }
  }

  /** Attaches to the host, or becomes it. Returns undefined if neither is possible now. */
  async #join(): Promise<{ readonly ended: Promise<void> } | undefined> {
    const { signal } = this.#closing;
    try {
      const { rank, member } = await this.#dialler.standBy(this.#openedMs, signal);
      this.name = member;
      this.fault = this.#whyOnlyAttach = undefined;
      this.#locked = lockCheck(this.#options.dataDir);
      return { ended: rank.then((newer) => this.#defer(Math.min(headStartMsMax, newer * headStartMs))) };
    } catch (error) {
      if (error instanceof CoterieError) throw error;
      this.#dialError = error as Error;
    }
    this.#whyOnlyAttach ??= whyOnlyAttach(this.#options.dataDir);
    this.fault = this.#whyOnlyAttach ?? this.fault;
    if (this.#whyOnlyAttach !== undefined || monotonicNow() < this.#notBeforeMs) return undefined;
    const { onHost: _hook, openTimeoutMs: _, ...options } = this.#options;
    const peer = await tryHostPeer(options, signal, this);
    return peer && { ended: this.#host(peer) };
  }

  async #host(peer: Peer): Promise<void> {
    if (!this.#closing.signal.aborted) {
      // The application's handles decide whether the process stays alive.
      this.peer = peer.unref();
      this.name = peer.name;
      this.fault = undefined;
      loggerFor(this.#options.logger).info({ pid: process.pid }, 'this process hosts the shared peer');
      this.#locked = lockCheck(this.#options.dataDir);
      const timer = setInterval(() => this.#checkLock(), lockCheckMs.every).unref();
      this.#runHook();
      const { reason, error } = await peer.closed;
      if (reason === 'removed' || (hasCode(error, 'ERR_CORRUPT') && error.isOnlyCopy)) {
        // In every other process, it would be removed too, or answer from the same damaged store. So it keeps the
        // directory, and its status and errors explain why it has stopped.
        for await (const { state } of peer.statusChanges()) if (state === 'closed') break;
      } else if (reason === 'failed' && this.peer === peer) {
        // If `#checkLock` has closed it, that failure is counted, and an open may have ended its backoff.
        this.#failed(error);
      }
      clearInterval(timer);
      this.#defer(headStartMs);
    }
    await peer.close();
    this.peer = undefined;
  }

  #runHook(): void {
    const { peer } = this;
    const ran = new Promise((resolve) => resolve(peer && this.#options.onHost?.(peer)));
    ran.catch((error: unknown) => this.#report('HANDLER', 'onHost failed', error));
  }

  /** Otherwise writes would go to deleted files, while another process hosts a new directory at the same path. */
  #checkLock(): void {
    const { peer } = this;
    if (peer === undefined || this.#locked()) return;
    this.peer = undefined;
    const message = `the data directory ${this.#options.dataDir} or its lock was deleted or replaced while it was open`;
    this.#failed(new CoterieError('ERR_STORAGE', { message }));
    void peer.close();
  }

  #defer(ms: number): void {
    this.#notBeforeMs = Math.max(this.#notBeforeMs, monotonicNow() + ms);
  }

  #failed(error: unknown): void {
    const atMs = monotonicNow();
    const doubled = atMs - this.#failure.atMs < backoffMs.reset ? 2 * this.#failure.waitMs : backoffMs.first;
    this.#failure = { atMs, waitMs: Math.min(backoffMs.max, doubled) };
    this.#defer(this.#failure.waitMs);
    const what = 'this process cannot host the shared peer';
    const fault = `${what}: ${String(error)}`;
    if (fault !== this.fault) this.#report('STOPPED', what, error);
    this.fault = fault;
  }

  #report(warning: string, what: string, error: unknown): void {
    loggerFor(this.#options.logger).error({ warning, error: describeThrown(error) }, what);
  }
}

/** A replaced lock stays replaced: once the old host has closed it, a new file may get its inode. */
function lockCheck(dataDir: string): () => boolean {
  const same = sameLock(dataDir);
  let kept = true;
  return () => (kept &&= same());
}

function cureFor(error: NodeJS.ErrnoException | undefined, dataDir: string): string {
  if (error?.code === 'EACCES') return 'run as its user';
  if (error?.code !== 'ENOENT' && error?.code !== 'ECONNREFUSED') return 'resume it';
  const hidden = error.code === 'ENOENT' && error.syscall === 'connect' && !error.message.includes(dataDir);
  return hidden && process.platform !== 'win32'
    ? "shorten the directory's real path to at most 77 bytes. With a longer one, the socket is in that process's temporary folder, which may be private (PrivateTmp, a container)"
    : 'use openSharedPeer there too';
}
