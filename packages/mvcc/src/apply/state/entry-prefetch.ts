import { invariant } from '@coterie/errors';
import { featureLevels, replicatedLimits } from '@coterie/kv/commands';
import type { CommittedEntry } from '@coterie/raft';
import type { SessionLookup } from '@coterie/session';
import type { Store } from '@coterie/store';
import type { CommandRange } from '../txn/read-set.js';
import type { EntryCommands, ReadEntry } from './entry-commands.js';
import type { ReplicatedState } from './replicated-state.js';
import { findScanLimit, noScanLimit } from './scan-limit.js';

type State = Pick<ReplicatedState, 'featureLevel' | 'sessions'>;

/** Prefetches what entries will read, if possible before they are committed. */
export class EntryPrefetch {
  readonly #store: Store;
  readonly #commands: EntryCommands;
  readonly #state: State;

  constructor(store: Store, commands: EntryCommands, state: State) {
    this.#state = state;
    this.#store = store;
    this.#commands = commands;
  }

  /** Loads keys only. Ranges are loaded right before apply, so that they do not evict those of an earlier entry. */
  foresee(entry: CommittedEntry): void {
    const read = entry.commands.length === 0 ? undefined : this.#commands.foresee(entry);
    if (read === undefined) return;
    const loading: NonNullable<ReadEntry['loading']> = {};
    const inMemory = this.#store.prefetch({ keys: read.wanted.keys, ranges: [] }, () => {
      read.loading = undefined;
      loading.ready?.();
    });
    if (!inMemory) read.loading = loading;
    this.#commands.keysLoaded(entry);
  }

  /** @see StateMachine.prepare */
  prepare(entry: CommittedEntry, ready: () => void): boolean {
    if (entry.commands.length === 0) return true;
    if (this.#store.hasRoom?.(ready) === false) return false;
    const read = this.#commands.of(entry);
    if (read.loading !== undefined) {
      read.loading.ready = ready;
      return false;
    }
    const { keys, ranges } = read.wanted;
    const limited = ranges.length > 0 && this.#state.featureLevel >= featureLevels.counters;
    const needed = limited ? (read.limitedRanges ??= limitedRanges(read, this.#state.sessions)) : ranges;
    // The store loads ranges in order and in portions, so loading stops soon after the limit.
    const known = limited ? findScanLimit(needed, this.#store) : noScanLimit;
    if (
      !this.#store.prefetch({ keys, ranges: known === undefined || known.command === Infinity ? needed : [] }, ready)
    ) {
      this.#commands.keysLoaded(entry);
      return false;
    }
    const limit = known ?? findScanLimit(needed, this.#store);
    invariant(limit !== undefined, 'the ranges of a prefetched entry are loaded');
    read.scanLimit = limit;
    return true;
  }
}

/**
 * The ranges that an entry loads under a scan limit: none for a duplicate or a command after a gap, which cannot run.
 * Otherwise each resend would load the ranges of all later commands of its session again.
 */
function limitedRanges({ commands, wanted }: ReadEntry, sessions: SessionLookup): readonly CommandRange[] {
  const counts = new Map<number, number>();
  // For each command that may run, how many of its session may run before it.
  const earlier = commands.map((command) => {
    if (command === undefined || !('sequence' in command)) return undefined;
    const count = counts.get(command.session) ?? 0;
    const ahead = command.sequence - sessions.lastSequence(command.session);
    if (ahead < 1 || ahead > count + 1) return undefined;
    counts.set(command.session, count + 1);
    return count;
  });
  return wanted.ranges
    .filter(({ command }) => earlier[command] !== undefined)
    .map((each) => ({
      ...each,
      // An earlier write of the session may shrink the range. Those of other sessions are concurrent with a refusal.
      first: each.first && earlier[each.command] === 0,
      // Loading stops within a range whose command needs it whole, once it is too large for any command.
      stopBytes: each.whole === true ? replicatedLimits.revisionBytes : Infinity,
    }));
}
