import { CoterieError } from '@coterie/errors';
import {
  checkRequest,
  type CommandOutcome,
  defaultLimits,
  featureLevels,
  isSetting,
  levelOf,
  newestFeatureLevel,
  type WriteRequest,
} from '@coterie/kv/commands';
import type { CommittedEntry } from '@coterie/raft';
import { refusingQuota } from '../../src/apply/quota/refusing-quota.js';
import { EntryApply } from '../../src/apply/state/entry-apply.js';
import { type EntryCommand, EntryCommands } from '../../src/apply/state/entry-commands.js';
import { EntryPrefetch } from '../../src/apply/state/entry-prefetch.js';
import { ReplicatedState } from '../../src/apply/state/replicated-state.js';
import { noScanLimit } from '../../src/apply/state/scan-limit.js';
import { type Context, Oracle } from './oracle.js';
import { type Applied, finished, ListStore, nothingSaved, type Report, reportingTo } from './replicas.js';
import { check } from './same.js';
import { limits } from './small-limits.js';

/** The code with which the caller's process refuses a request. Apply must survive such a request all the same. */
export function whyIllegal(request: WriteRequest): string | undefined {
  try {
    checkRequest(request, { ...defaultLimits, ...limits });
    return undefined;
  } catch (error) {
    if (error instanceof CoterieError) return error.code;
    throw error;
  }
}

/** A warm replica that never restarts, and is checked after each command. */
export class CheckedReplica {
  readonly #store = new ListStore(nothingSaved, 'warm');
  readonly state = new ReplicatedState(this.#store.asStore, newestFeatureLevel);
  readonly #commands = new EntryCommands(this.state);
  readonly #prefetch = new EntryPrefetch(this.#store.asStore, this.#commands, this.state);
  readonly #oracle: Oracle;
  readonly #note: (event: string) => void;

  constructor(note: (event: string) => void) {
    this.#oracle = new Oracle(note);
    this.#note = note;
  }

  apply(entry: CommittedEntry, requests: readonly (WriteRequest | undefined)[]): Applied {
    const [{ state }, store, reports] = [this, this.#store, [] as Report[]];
    this.#prefetch.foresee(entry);
    check(
      this.#prefetch.prepare(entry, () => undefined),
      'a warm replica is ready',
    );
    const { commands, scanLimit = noScanLimit } = this.#commands.take(entry);
    state.beginEntry(entry);
    this.#oracle.model.leases.nowMs = entry.stampMs;
    const [applying, listener] = [new EntryApply(state, entry.index, scanLimit), reportingTo(reports)];
    let visited = 0;
    for (const [at, command] of commands.entries()) {
      const context = { level: state.featureLevel, quotas: state.quotas.list() };
      store.scanned = 0;
      this.#step(command, requests[at], at === 0, context, () => {
        applying.command(command);
        for (const notify of applying.sessionEvents.splice(0)) notify(listener);
        return reports.at(-1)!;
      });
      if (context.level < featureLevels.jobRecords)
        this.#oracle.inferJobs(state.featureLevel < featureLevels.jobRecords ? state.featureLevel : context.level);
      else visited = checkVisits(visited, store.scanned);
      this.#oracle.checkState(state, store.records);
    }
    state.endEntry();
    return { saved: { state: finished(state.freezeSliced()), records: store.records }, reports };
  }

  /** Runs one command, and moves the model by what it should have changed. */
  #step(command: EntryCommand, given: WriteRequest | undefined, first: boolean, context: Context, run: () => Report) {
    const [{ state }, oracle] = [this, this.#oracle];
    const request = command?.kind === 'write' ? command.request : undefined;
    const isNext =
      command && 'sequence' in command && command.sequence === state.sessions.lastSequence(command.session) + 1;
    const early = request && context.level >= featureLevels.quotas && refusingQuota(request, state.quotas, this.#store);
    const report = run();
    this.#note(request?.kind ?? command?.kind ?? 'garbage');
    if (command?.kind === 'expireLeases')
      for (const [at, lease] of command.leases.entries())
        oracle.expire(lease, state.leases.find(lease.id) === undefined, !first || at > 0, context);
    if (command?.kind === 'raiseRevision' && state.revision !== oracle.model.revision)
      oracle.model.compactRevision = oracle.model.revision += command.by;
    if (isNext !== true || given === undefined || report[0] === 'ended') return;
    if (report[0] === 'gap') {
      check(!first && given.kind !== 'renewLeases', 'neither the first command nor a renewal is postponed');
      this.#note('postponed');
      return;
    }
    const outcome = report[3] as CommandOutcome;
    check(!early || outcome.kind === 'refused', 'a proposer refuses only what apply refuses', request);
    if (outcome.kind === 'refused' && outcome.code === 'ERR_CORRUPT')
      check(levelOf(given) > context.level || whyIllegal(given) !== undefined, 'a legal request is readable', given);
    else if (!isSetting(request!)) oracle.write(request!, outcome, context);
  }
}

/** The range that passes the limit is the last of its command, and that command is the entry's last to read any. */
function checkVisits(earlier: number, visited: number): number {
  const rangeMax = Math.max(limits.txnRangeEntries, limits.changesPerRevision) + 1 + limits.changesPerRevision;
  const within = visited === 0 || (earlier <= limits.scanKeys && visited <= limits.scanKeys + rangeMax);
  check(within, 'an entry stops reading ranges at scanKeys', { earlier, visited });
  return earlier + visited;
}
