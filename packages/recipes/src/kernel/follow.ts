import { hasCode } from '@coterie/errors';
import type { Kv, Range, WatchEvent } from '@coterie/kv';
import { isPassing, revisionIsGone } from './errors.js';
import { readWindowOf } from './read-window.js';
import { readRange, type RangeState } from './read-range.js';
import { Retries, type Loop } from './retry.js';

/** What one revision has changed, or the whole state at that revision as puts. */
export interface Change<V> {
  /** The first state, or the one after a gap. It replaces all that is known, and its revision may be lower. */
  readonly isWhole: boolean;
  readonly revision: number;
  readonly events: readonly WatchEvent<string, V>[];
}

/** How keys are followed. */
export interface Following extends Loop {
  /**
   * How fresh a whole state is. The default, `'replica'`, is the local state, which may lack writes acknowledged
   * elsewhere. `'now'` includes every write acknowledged before, and waits for a leader. `'changes'` leaves it empty.
   */
  readonly since?: 'replica' | 'now' | 'changes' | undefined;
  /** Skips no later revision that the store still has. With `'now'`, this is the revision of the first state. */
  readonly revision?: number | undefined;
}

/**
 * Yields the state of some keys, and then their changes. After an error, a compaction or a replaced history, it starts
 * again with a whole state. It ends when the signal aborts or the store closes.
 *
 * @param targets read again at each start
 */
export async function* follow<V>(
  kv: Kv<string, V>,
  targets: () => readonly (Range | string)[],
  following: Following,
): AsyncGenerator<Change<V>, undefined> {
  const { signal, since = 'replica' } = following;
  const retries = new Retries(following);
  const resumes = following.revision !== undefined || since === 'changes';
  for (let at = following.revision; !signal.aborted;) {
    try {
      const anyOf = targets();
      if (since === 'now') {
        const state = await readAll(kv, anyOf, at, signal);
        at = state.revision;
        yield state;
        // A suspended generator retains its variables.
        state.events = [];
      }
      const start = at === undefined ? { initial: since === 'replica' } : { fromRevision: at + 1 };
      const opts = { ...start, consistency: 'serializable', signal } as const;
      await using watch = kv.watch(anyOf.length === 1 ? anyOf[0]! : { anyOf }, opts);
      if (at === undefined && since === 'changes')
        yield { isWhole: true, revision: (at = (await watch.ready).revision), events: [] };
      const initial: WatchEvent<string, V>[] = [];
      for await (const { kind, revision, events } of watch) {
        if (kind === 'initial') {
          for (const event of events) initial.push(event);
          continue;
        }
        at = revision;
        if (kind === 'change') retries.progress();
        yield { isWhole: kind === 'synced', revision, events: kind === 'synced' ? initial.splice(0) : events };
      }
      break;
    } catch (error) {
      // Changes during a pause would be lost too. The next watch starts at the current revision, which cannot be gone.
      const skipsPause = since === 'changes' && at !== undefined && revisionIsGone(error);
      if (since === 'changes' && hasCode(error, 'ERR_DECODING')) at = error.revision;
      else if (!resumes || revisionIsGone(error) || !isPassing(error)) at = undefined;
      if (!(await retries.failed(error, skipsPause ? AbortSignal.abort() : signal))) break;
    }
  }
  return undefined;
}

async function readAll<V>(
  kv: Kv<string, V>,
  targets: readonly (Range | string)[],
  revision: number | undefined,
  signal: AbortSignal,
): Promise<{ isWhole: true; revision: number; events: WatchEvent<string, V>[] }> {
  const events: WatchEvent<string, V>[] = [];
  const window = readWindowOf(kv);
  if (!window.tryEnter()) await window.enter(signal);
  let timedOut = false;
  try {
    for (const target of targets) {
      const range = typeof target === 'string' ? { gte: target, lte: target } : target;
      const read: RangeState<V> = await readRange(kv, range, { signal, revision });
      revision ??= read.revision;
      for (const entry of read.entries) events.push({ type: 'put', entry });
    }
  } catch (error) {
    timedOut = hasCode(error, 'ERR_TIMEOUT');
    throw error;
  } finally {
    window.leave(timedOut);
  }
  return { isWhole: true, revision: revision!, events };
}
