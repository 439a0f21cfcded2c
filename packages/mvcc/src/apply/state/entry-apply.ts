import {
  type CommandOutcome,
  featureLevels,
  isSetting,
  keptForm,
  type LeaseHandle,
  levelOf,
  replicatedLimits,
  revisionMax,
  type WriteRequest,
} from '@coterie/kv/commands';
import type { CommittedEntry } from '@coterie/raft';
import type { SessionListener } from '@coterie/session';
import type { RevisionEvents } from '@coterie/store';
import type { Exceeded, Growth } from '../quota/quotas.js';
import type { Execution, LeaseChange } from '../txn/execution.js';
import { execute } from '../txn/executor.js';
import { withJobsUnmoved } from '../txn/job-moves.js';
import { endOfLease } from '../txn/lease-commands.js';
import { lookupBytesMax, readsRanges } from '../txn/read-set.js';
import { applySetting } from './apply-setting.js';
import type { EntryCommand, ReadEntry } from './entry-commands.js';
import type { ReplicatedState } from './replicated-state.js';
import { noScanLimit, type ScanLimit, visitBytes } from './scan-limit.js';

/** Tags that are mixed into the hash chain, so that equal numbers with different meanings hash differently. */
const tag = { open: 1, apply: 2, end: 3, unreadable: 4, grant: 5, renew: 6, endLease: 7, set: 8, raise: 9 } as const;

/** A lease with at most this many bytes of keys and values expires on time, whatever its entry has looked up. */
const smallLeaseBytes = 16 << 10;

type Sequenced = Extract<EntryCommand, { readonly sequence: number }>;

/** The effects of one entry, for watches and session listeners. */
export type EntryEffects = Readonly<Omit<EntryApply, 'command'>>;

/** Applies the commands of one entry in order. */
export function applyEntry(
  state: ReplicatedState,
  entry: CommittedEntry,
  { commands, scanLimit = noScanLimit }: ReadEntry,
): EntryEffects {
  state.beginEntry(entry);
  const applied = new EntryApply(state, entry.index, scanLimit);
  for (const command of commands) applied.command(command);
  state.endEntry();
  return applied;
}

/** One entry while it is applied. */
export class EntryApply {
  readonly changes: RevisionEvents[] = [];
  readonly sessionEvents: ((listener: SessionListener) => void)[] = [];
  compactRevision: number | undefined;
  /** Revisions were skipped, and the newest one counts as compacted. */
  raised = false;
  readonly #state: ReplicatedState;
  readonly #index: number;
  readonly #scanLimit: ScanLimit;
  /** The position of the current command in the entry. */
  #at = -1;
  #opened = false;
  #deletes = 0;
  /** Keys deleted with their leases. They are not known before apply. */
  #leaseDeletes = 0;
  /** Bytes of values that were looked up. A read-only account can send transactions, so they delay only each other. */
  readonly #lookupBytes = { txn: 0, other: 0 };

  constructor(state: ReplicatedState, index: number, scanLimit: ScanLimit) {
    this.#state = state;
    this.#index = index;
    this.#scanLimit = scanLimit;
  }

  /** What the entry has read, as the bytes of log that take about as long to replay. */
  get replayBytes(): number {
    return Math.max(this.#scanLimit.bytes, this.#state.visits * visitBytes) + this.#lookupBytes.txn / 4;
  }

  command(command: EntryCommand): void {
    this.#at++;
    switch (command?.kind) {
      case 'closeSession':
        if (!this.#sessionsClose) this.#state.chain.mix(tag.unreadable);
        else this.#sequenced(command);
        return;
      case 'write':
      case 'skip':
      case 'unreadable':
        this.#sequenced(this.#asReadable(command));
        return;
      case 'openSession':
        this.#open(command.nonce);
        return;
      case 'touch':
        this.#touch(command.session, command.ackedBelow);
        return;
      case 'endSession':
        this.#endSession(command.session);
        return;
      case 'expireLeases':
        for (const lease of command.leases) this.#expire(lease);
        return;
      case 'raiseRevision':
        this.#raise(command.by);
        return;
      case undefined:
        this.#state.chain.mix(tag.unreadable);
        return;
    }
  }

  /** A command above the cluster's feature level is unreadable on every build, including those that support it. */
  #asReadable(command: Sequenced): Sequenced {
    if (command.kind !== 'write' || levelOf(command.request) <= this.#state.featureLevel) return command;
    const { session, sequence, ackedBelow } = command;
    return { kind: 'unreadable', session, sequence, ackedBelow };
  }

  #sequenced(command: Sequenced): void {
    const { session, sequence, ackedBelow } = command;
    const { sessions, logTimeMs } = this.#state;
    switch (sessions.place(session, sequence, ackedBelow, logTimeMs)) {
      case 'next':
        this.#next(command);
        return;
      case 'duplicate': {
        const outcome = sessions.outcome(session, sequence);
        this.sessionEvents.push((listener) => listener.settled(session, sequence, outcome));
        return;
      }
      case 'gap':
        this.#requestResend(session, sessions.lastSequence(session) + 1, sequence);
        return;
      case 'no-session':
        this.#reportEnded(session);
        return;
    }
  }

  #next(command: Sequenced): void {
    const { session, sequence } = command;
    if (command.kind === 'closeSession') {
      this.#closeSession(session);
      return;
    }
    if (command.kind === 'write' && this.#exceeded === undefined && this.#needsLaterEntry(command.request)) {
      this.#requestResend(session, sequence, sequence);
      return;
    }
    const outcome = this.#outcome(command);
    const { sessions, chain } = this.#state;
    sessions.advance(session, keptForm(outcome));
    chain.mix(tag.apply);
    chain.mixNumber(session);
    chain.mixNumber(sequence);
    this.sessionEvents.push((listener) => listener.settled(session, sequence, outcome));
  }

  /** The limit that the ranges of the current command exceed. */
  get #exceeded(): number | undefined {
    return this.#at === this.#scanLimit.command ? this.#scanLimit.exceeded : undefined;
  }

  #needsLaterEntry(request: WriteRequest): boolean {
    if (request.kind === 'renewLeases') return false;
    if (this.#lookedUpTooMuch(request.kind === 'txn' ? 'txn' : 'other')) return true;
    // The results of an entry are all in memory until it ends.
    const full = this.#state.readBytes > replicatedLimits.resultBytes / 2 && this.#readsLimited;
    if (full && request.kind === 'txn') return true;
    const scanned = this.#at >= this.#scanLimit.command || this.#state.visits > replicatedLimits.scanKeys;
    // Deletes per entry are bounded, so that the reads of its later commands can be prefetched.
    return (full || scanned || this.#deletedTooMany) && readsRanges(request);
  }

  get #readsLimited(): boolean {
    return this.#state.featureLevel >= featureLevels.counters;
  }

  #lookedUpTooMuch(kind: 'txn' | 'other'): boolean {
    return this.#lookupBytes[kind] > replicatedLimits.resultBytes;
  }

  get #deletedTooMany(): boolean {
    return (
      this.#deletes > replicatedLimits.deletesPerEntry || this.#leaseDeletes > replicatedLimits.leaseDeletesPerEntry
    );
  }

  #outcome(command: Exclude<Sequenced, { readonly kind: 'closeSession' }>): CommandOutcome {
    switch (command.kind) {
      case 'write':
        return this.#execute(command.request);
      case 'skip':
        return { kind: 'refused', code: 'ERR_ABORTED' };
      case 'unreadable':
        return { kind: 'refused', code: 'ERR_CORRUPT' };
    }
  }

  #execute(request: WriteRequest): CommandOutcome {
    const state = this.#state;
    const limit = this.#exceeded;
    if (limit !== undefined) return { kind: 'refused', code: 'ERR_TOO_LARGE', limit };
    state.beginCommand(request.kind === 'txn' ? lookupBytesMax(request) : Infinity);
    if (isSetting(request)) {
      state.chain.mix(tag.set);
      return applySetting(request, state);
    }
    const { outcome, change, compact, leases, jobs } = execute(request, state);
    this.#lookupBytes[request.kind === 'txn' ? 'txn' : 'other'] += state.lookupBytes;
    const growth = change === undefined ? undefined : state.quotas.measure(change);
    // The proposer checked quotas on an older state, so apply decides. A refused command changes nothing.
    const exceeded = change && growth && this.#exceededQuota(change, growth);
    if (exceeded !== undefined) return { kind: 'refused', code: 'ERR_NO_SPACE', limit: exceeded.bytes };
    for (const lease of leases ?? []) this.#begin(lease);
    if (change !== undefined) this.#commit(change, growth, jobs);
    for (const lease of leases ?? []) if (lease.kind === 'end') this.#end(lease.id);
    if (compact !== undefined) {
      state.compact(compact);
      this.compactRevision = compact;
    }
    return outcome;
  }

  #exceededQuota(change: RevisionEvents, growth: Growth): Exceeded | undefined {
    const { featureLevel, quotas, leases } = this.#state;
    const exceeded = featureLevel < featureLevels.quotas ? undefined : quotas.exceeded(growth);
    if (exceeded === undefined || featureLevel < featureLevels.jobRecords) return exceeded;
    return quotas.exceeded(quotas.measure(withJobsUnmoved(change, leases)));
  }

  #commit(change: RevisionEvents, growth = this.#state.quotas.measure(change), jobs?: Execution['jobs']): void {
    this.#state.commit(change, growth, jobs);
    this.changes.push(change);
    for (const { after, reason } of change.events) {
      if (after !== undefined) continue;
      if (reason === undefined) this.#deletes++;
      else this.#leaseDeletes++;
    }
  }

  // ------------------------------------------------------------------------------------------------------------ leases

  /** Applies grants and renewals before the command's key changes, which may depend on them. */
  #begin(lease: LeaseChange): void {
    const { leases, chain, logTimeMs } = this.#state;
    if (lease.kind === 'grant') {
      const { id, generation, ttlMs } = lease.grant;
      leases.grant(lease.grant, logTimeMs);
      chain.mix(tag.grant);
      for (const number of [id, generation, ttlMs, Math.floor(logTimeMs)]) chain.mixNumber(number);
    } else if (lease.kind === 'renew') {
      chain.mix(tag.renew);
      chain.mixNumber(Math.floor(logTimeMs));
      for (const id of lease.ids) {
        leases.renew(id, logTimeMs);
        chain.mixNumber(id);
      }
    }
  }

  #end(id: number): void {
    this.#state.leases.end(id);
    this.#state.chain.mix(tag.endLease);
    this.#state.chain.mixNumber(id);
  }

  /**
   * Ends a lease that a leader proposed as expired, if the state agrees. A stale leader proposes from outdated state
   * (etcd issues #12528, #15247). Leases beyond the entry's limits are proposed again.
   */
  #expire(lease: LeaseHandle): void {
    const { leases, logTimeMs } = this.#state;
    if (this.#leaseDeletes > replicatedLimits.leaseDeletesPerEntry || !leases.due(lease, logTimeMs)) return;
    if (this.#lookedUpTooMuch('other') && leases.usage(lease.id)!.bytes > smallLeaseBytes) return;
    this.#state.beginCommand();
    const change = endOfLease(this.#state, lease.id, 'expired');
    this.#lookupBytes.other += this.#state.lookupBytes;
    if (change !== undefined) this.#commit(change);
    this.#end(lease.id);
  }

  /** Requires an entry without earlier changes, so that no watch receives changes from both sides of the jump. */
  #raise(by: number): void {
    const { chain, revision } = this.#state;
    if (this.#state.featureLevel < featureLevels.endings || this.changes.length > 0 || revision + by > revisionMax) {
      chain.mix(tag.unreadable);
      return;
    }
    chain.mix(tag.raise);
    this.#state.raiseRevision(revision + by);
    this.compactRevision = revision + by;
    this.raised = true;
  }

  /** Makes the proposer resend from the expected sequence. */
  #requestResend(session: number, expected: number, refused: number): void {
    this.sessionEvents.push((listener) => listener.gap(session, expected, refused));
  }

  #open(nonce: string): void {
    const { sessions, logTimeMs, chain } = this.#state;
    let session = sessions.find(nonce);
    if (session !== undefined) {
      sessions.touch(session, 0, logTimeMs);
    } else if (!this.#opened) {
      if (this.#sessionsClose) for (const id of sessions.toEvict(nonce, logTimeMs)) this.#closeSession(id);
      // The id is the entry's index, so an entry opens one session. A second open command must be resent.
      session = sessions.open(nonce, this.#index, logTimeMs);
      this.#opened = session !== undefined;
      if (session !== undefined) chain.mix(tag.open);
    }
    const full = session === undefined && sessions.full;
    this.sessionEvents.push((listener) => {
      if (full) listener.opened(nonce, session, full);
      else listener.opened(nonce, session);
    });
  }

  #touch(session: number, ackedBelow: number): void {
    if (!this.#state.sessions.touch(session, ackedBelow, this.#state.logTimeMs)) this.#reportEnded(session);
  }

  #endSession(session: number): void {
    const { sessions, logTimeMs } = this.#state;
    if (sessions.end(session, logTimeMs)) this.#ended(session);
  }

  /** Ends a session whose process has closed or restarted, or that was idle long enough to be evicted. */
  #closeSession(session: number): void {
    this.#state.sessions.close(session);
    this.#ended(session);
  }

  #ended(session: number): void {
    const { chain } = this.#state;
    chain.mix(tag.end);
    chain.mixNumber(session);
    this.#reportEnded(session);
  }

  get #sessionsClose(): boolean {
    return this.#state.featureLevel >= featureLevels.endings;
  }

  #reportEnded(session: number): void {
    this.sessionEvents.push((listener) => listener.ended(session));
  }
}
