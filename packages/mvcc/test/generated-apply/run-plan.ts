import { featureLevels, type Operation, type WriteRequest } from '@coterie/kv/commands';
import type { CommittedEntry } from '@coterie/raft';
import { pageLimits } from '@coterie/store';
import type { MvccStateMachine } from '../../src/machine.js';
import { smallPages } from '../lease/small-pages.js';
import { DiskMember } from '../machine/disk-member.js';
import { CheckedReplica, whyIllegal } from './checked-replica.js';
import type { Plan, PlannedCommand, PlannedEntry } from './plan.js';
import { type Applied, applyAfterRestart, nothingSaved, type Saved } from './replicas.js';
import { openSessions, resolveEntry } from './resolve.js';
import { checkSame, isSame } from './same.js';
import { type LimitName, limits, smallLimits } from './small-limits.js';

/** What the plans of one run have covered. */
export class Coverage {
  commands = 0;
  readonly counts = new Map<string, number>();
  readonly unreached = new Set(Object.keys(limits) as LimitName[]);
  readonly note = (event: string): void => void this.counts.set(event, (this.counts.get(event) ?? 0) + 1);

  /** A limit is reached if an entry has another result once the limit is relaxed. Most entries reach no new one. */
  probe(saved: Saved, entry: CommittedEntry, requests: readonly (WriteRequest | undefined)[], applied: Applied): void {
    if (this.unreached.size === 0) return;
    const verdicts = () => requests.map((request) => request && whyIllegal(request));
    const usual = [verdicts(), applied];
    const differs = (names: readonly LimitName[]): boolean => {
      for (const name of names) limits[name] *= name === 'leaseTtlMsMin' ? 1 / 2 : 2;
      try {
        return !isSame([verdicts(), applyAfterRestart(saved, entry, 'warm')], usual);
      } finally {
        Object.assign(limits, smallLimits);
      }
    };
    if (differs([...this.unreached]))
      for (const name of this.unreached) if (differs([name])) this.unreached.delete(name);
  }
}

const alone = (command: PlannedCommand): PlannedEntry => ({ waitMs: 0, commands: [command] });
const write = (request: WriteRequest): PlannedEntry => alone({ kind: 'write', session: 0, request: { ...request } });

/** At the end all leases are revoked, which shows every key that is wrongly recorded as a job, or wrongly not. */
function* entriesOf(plan: Plan, { state }: CheckedReplica): Generator<PlannedEntry> {
  function* inSession(entry: PlannedEntry): Generator<PlannedEntry> {
    if (openSessions(state).length === 0) yield alone({ kind: 'openSession', session: 0, nonce: 'n'.repeat(16) });
    yield entry;
  }
  yield* inSession(write({ kind: 'raiseLevel', level: plan.level, members: [] }));
  for (const entry of plan.entries) yield* inSession(entry);
  for (const { id } of [...state.leases.all()]) yield* inSession(write({ kind: 'revokeLease', id, generation: 0 }));
}

/** The highest level of the last release. */
const releasedLevel = featureLevels.leasePages;

function atReleasedLevel(saved: Saved): Saved {
  return { ...saved, state: { ...saved.state, featureLevel: Math.min(saved.state.featureLevel, releasedLevel) } };
}

/** Above its level, the last release can still judge every request but these. */
function differsFromRelease(request: WriteRequest | Operation | undefined): boolean {
  if (request?.kind === 'txn') return [...request.success, ...request.failure].some(differsFromRelease);
  if (request?.kind === 'raiseLevel') return request.level > releasedLevel;
  return request?.kind === 'add' && request.ttlMs !== undefined;
}

/** Applies a plan to every kind of replica. Throws at the first broken rule. */
export async function runPlan(plan: Plan, Released: typeof MvccStateMachine, coverage?: Coverage): Promise<void> {
  const note = coverage?.note ?? (() => undefined);
  Object.assign(pageLimits, smallPages(plan.seed));
  const warm = new CheckedReplica(note);
  const log: { entry: CommittedEntry; chain: number }[] = [];
  let [saved, stampMs] = [nothingSaved, 1_000];
  for (const planned of entriesOf(plan, warm)) {
    const resolved = resolveEntry(planned.commands, warm.state);
    const [commands, requests] = [resolved.map(({ bytes }) => bytes), resolved.map(({ request }) => request)];
    const entry = { index: log.length + 1, term: 1, stampMs: (stampMs += planned.waitMs), wallMs: 0, commands };
    const applied = warm.apply(entry, requests);
    const cold = applyAfterRestart(saved, entry, 'cold');
    checkSame(cold, applied, 'a restarted, cold replica agrees with a warm one');
    const level = warm.state.featureLevel;
    if (level <= releasedLevel || !requests.some(differsFromRelease)) {
      // The release starts from this build's checkpoint, as it does after a rollback.
      const released = applyAfterRestart(atReleasedLevel(saved), entry, 'warm', Released);
      const expected = { ...applied, saved: atReleasedLevel(applied.saved) };
      checkSame(expected, released, 'an entry has the outcome that it has in the last release');
    }
    note(level > saved.state.featureLevel && entry.index > 2 ? `rise to level ${level}` : `level ${level}`);
    coverage?.probe(saved, entry, requests, applied);
    if (coverage) coverage.commands += commands.length;
    log.push({ entry, chain: applied.saved.state.chain });
    saved = cold.saved;
  }
  if (plan.onDisk) await replayOnDisk(plan.seed, log);
}

/** The real store with next to no memory. As on a follower, entries arrive some time before they are applied. */
async function replayOnDisk(seed: number, log: readonly { entry: CommittedEntry; chain: number }[]): Promise<void> {
  const member = await new DiskMember(seed, { cacheBytes: 1, prefetchBytes: 1, sliceBytes: 256 }).open();
  const { schedule, random } = member.world;
  for (const [at, { entry, chain }] of log.entries()) {
    if (at + 3 < log.length) member.machine.foresee(log[at + 3]!.entry);
    await member.apply(entry);
    checkSame(member.machine.stateHash().chain, chain, 'a replica on the real store agrees');
    if (random.nextInt(6) > 0) continue;
    await schedule.until(member.machine.checkpointNow());
    if (random.nextInt(3) === 0) await schedule.until(member.machine.close()).then(() => member.open());
  }
  await schedule.until(member.machine.close());
  checkSame(member.failures, [], 'the store does not fail');
}
