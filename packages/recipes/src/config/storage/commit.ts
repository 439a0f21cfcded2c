import { CoterieError } from '@coterie/errors';
import type { AnyOp } from '@coterie/kv';
import type { Deadline } from '../../kernel/call.js';
import { forCalls } from '../../kernel/system-clock.js';
import { sleep } from '../../kernel/waiting.js';
import type { ConfigChange } from '../content.js';
import type { Context } from '../context.js';
import { configLimits } from '../limits.js';
import { enforce } from '../policy.js';
import { canonicalJson, deepFreeze, sha256 } from '../values.js';
import { auditHashOf, type AuditEntry } from './audit-entry.js';
import { damaged, encodeRecord, type Head, type StoredRelease } from './records.js';
import { applyRetention } from './retention.js';
import { withSnapshot, type Snapshot } from './snapshot.js';

/** One change of a namespace, planned against a snapshot. */
export interface Plan {
  readonly audit: Pick<AuditEntry, 'action' | 'from' | 'to' | 'editor' | 'draft' | 'gray' | 'rules' | 'keyId'>;
  readonly changes?: readonly ConfigChange[];
  readonly percent?: number;
  readonly head?: Partial<Pick<Head, 'current' | 'grays' | 'keyId'>>;
  /** A new release to store. */
  readonly release?: StoredRelease;
  /** Further writes of the same transaction. */
  readonly ops?: readonly AnyOp[];
}

/** Who makes a change, and why. */
export interface Authorship {
  readonly author: string;
  readonly comment: string;
}

interface Transaction {
  readonly expectedHead: string | undefined;
  readonly auditKey: string;
  readonly auditText: string;
  readonly ops: readonly AnyOp[];
}

const auditKeysBytes = 8 * 1_024;
/** How often a transaction is sent while its outcome stays unknown. */
const sendsMax = 3;

/**
 * Makes one change: the head, the audit entry, a release and the deletes of retention go into one transaction that
 * compares the head. If another writer wins, the change is planned again on the new state.
 *
 * @param plan returns undefined if there is nothing to do
 * @throws CoterieError ERR_PERMISSION, ERR_CONFLICT, and the errors of `plan` and the store
 */
export async function commit<P extends Plan | undefined>(
  context: Context,
  deadline: Deadline,
  by: Authorship,
  plan: (snapshot: Snapshot, stamp: Authorship & { readonly at: number }) => P | Promise<P>,
): Promise<P> {
  let lost: Transaction | undefined;
  let startedMs = 0;
  const over = new AbortController();
  try {
    for (let attempt = 0; attempt < configLimits.attempts; attempt++) {
      if (attempt === 1) await deadline.wait(waitForTurn(context, over.signal));
      // The window follows the duration of an attempt, which grows with the number of writers.
      if (attempt > 1) await backOff(context, deadline, (context.clock.now() - startedMs) * 2 ** attempt);
      startedMs = context.clock.now();
      const { planned, txn } = await withSnapshot(context, deadline, async (snapshot) => {
        if (snapshot.text === undefined) await snapshot.recoverHead();
        else if (snapshot.text === lost?.expectedHead)
          throw damaged(context.keys.head, 'is older than the audit log: delete it, then roll back or publish');
        const at = context.wallNow();
        const planned = await deadline.wait(Promise.resolve(plan(snapshot, { ...by, at })));
        if (planned === undefined) return { planned };
        const { action, editor, gray, draft } = planned.audit;
        const details = { changes: deepFreeze(planned.changes ?? []), editor, gray, draft, percent: planned.percent };
        await deadline.wait(enforce(context.policy, action, by.author, context.name, details));
        return { planned, txn: transactionOf(context, snapshot, planned, by, at) };
      });
      if (txn === undefined || (await send(context, deadline, txn))) return planned;
      lost = txn;
    }
  } finally {
    over.abort();
  }
  const message = `other writers changed '${context.name}' during each of ${configLimits.attempts} attempts`;
  throw new CoterieError('ERR_CONFLICT', { message, outcome: 'not-applied' });
}

function transactionOf(context: Context, snapshot: Snapshot, plan: Plan, by: Authorship, at: number): Transaction {
  const { kv, keys } = context;
  const { release, changes = [] } = plan;
  const before = snapshot.head;
  let bytes = 0;
  const fields = {
    namespace: context.name,
    sequence: before.sequence + 1,
    at,
    actor: by.author,
    comment: by.comment,
    ...plan.audit,
    keys: changes.map(({ key }) => key).filter((key) => (bytes += Buffer.byteLength(key)) <= auditKeysBytes),
    changed: changes.length,
    diffHash: sha256(canonicalJson(changes)),
    recordHash: release && sha256(release.text),
    previousHash: before.auditHash,
  };
  const entry: AuditEntry = { ...fields, hash: auditHashOf(fields) };
  const list = release?.info.gray === undefined ? 'releases' : 'grayReleases';
  const { head, expired } = applyRetention({
    ...before,
    ...plan.head,
    ...(release && { latest: release.info.version, [list]: [...before[list], release.info.version] }),
    sequence: entry.sequence,
    auditHash: entry.hash,
    keep: context.keep ?? before.keep,
  });
  const [auditKey, auditText] = [keys.audit(entry.sequence), encodeRecord(entry)];
  const ops = [
    ...(release === undefined ? [] : [kv.op.put(keys.release(release.info.version), release.text)]),
    kv.op.put(auditKey, auditText),
    kv.op.put(keys.head, encodeRecord(head)),
    ...expired.map((version) => kv.op.delete(keys.release(version))),
    ...(plan.ops ?? []),
  ];
  return { expectedHead: snapshot.text, auditKey, auditText, ops };
}

/**
 * Sends a transaction, and repeats it unchanged while its outcome is unknown. The compare lets at most one copy apply,
 * and the audit entry shows whether an earlier copy did.
 *
 * @returns whether it was applied
 */
async function send({ kv, keys }: Context, deadline: Deadline, txn: Transaction): Promise<boolean> {
  const { expectedHead, auditKey, auditText, ops } = txn;
  const compare = [
    // By value, because a revision can repeat after a restore from backup.
    expectedHead === undefined ? kv.cmp.version(keys.head, '==', 0) : kv.cmp.value(keys.head, '==', expectedHead),
    kv.cmp.version(auditKey, '==', 0),
  ];
  let unconfirmed: CoterieError | undefined;
  for (let sends = 1; ; sends++) {
    try {
      const result = await kv.txn({ compare, success: ops, failure: [kv.op.get(auditKey)] }, deadline.rest());
      return result.succeeded || (unconfirmed !== undefined && result.results[0]?.value === auditText);
    } catch (error) {
      const mayBeApplied =
        error instanceof CoterieError && (error.outcome === 'unknown' || error.outcome === 'applied');
      // A refusal of a later copy says nothing about the first one.
      if (!mayBeApplied || sends === sendsMax) throw unconfirmed ?? error;
      unconfirmed ??= error;
    }
  }
}

/** The longest pause between two attempts of a change. */
const backoffMsMax = 5_000;
/** How long one change can hold up the next, for example with an `authorize` hook that hangs. */
const turnMsMax = 1_000;

/** The end of the last turn, by process and namespace. */
const lastTurns = new WeakMap<object, Map<string, Promise<void>>>();

/**
 * Queues a change that lost behind the other ones of this process, so that they do not compete again.
 *
 * @param over ends the turn
 */
async function waitForTurn({ sessions, name, clock }: Context, over: AbortSignal): Promise<void> {
  const turns = lastTurns.get(sessions) ?? new Map<string, Promise<void>>();
  const start = turns.get(name) ?? Promise.resolve();
  const end: Promise<void> = start
    .then(() => sleep(turnMsMax, forCalls(clock), over))
    .then(() => {
      if (turns.get(name) === end) turns.delete(name);
    });
  lastTurns.set(sessions, turns.set(name, end));
  await start;
}

/** Pauses for a random part of a window, to get out of step with other processes. */
async function backOff({ clock, randomBytes }: Context, deadline: Deadline, windowMs: number): Promise<void> {
  const { signal = new AbortController().signal, timeoutMs = Infinity } = deadline.rest();
  const pauseMs = (Math.min(windowMs, backoffMsMax) * randomBytes(1)[0]!) / 256;
  if (pauseMs >= 1) await sleep(Math.min(pauseMs, timeoutMs), forCalls(clock), signal);
}
